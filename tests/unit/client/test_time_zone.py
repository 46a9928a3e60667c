"""The time zone that `exec` sends with a schedule."""

import pytest

from aggregator.reporters.exec import time_zone
from aggregator.reporters.exec.time_zone import find_zone


@pytest.fixture
def root(tmp_path, monkeypatch):
    files = {
        "Asia/Tokyo": "\nJST-9\n",
        "Etc/UTC": "\nUTC0\n",
        "CET": "x",
        "zone.tab": "#\nJP\t+35\tAsia/Tokyo\n",
    }
    for name, text in files.items():
        (tmp_path / "zoneinfo" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "zoneinfo" / name).write_text(text)
    for constant, name in (
        ("LOCAL_TIME", "localtime"),
        ("ZONE_NAME", "timezone"),
        ("ZONES", "zoneinfo"),
    ):
        monkeypatch.setattr(time_zone, constant, str(tmp_path / name))
    monkeypatch.setattr(time_zone, "_format_offset", lambda: "offset")
    return tmp_path


def test_variables_come_before_the_zone_of_the_machine(root):
    (root / "localtime").symlink_to("zoneinfo/Asia/Tokyo")
    assert find_zone({}) == find_zone({"TZ": f":{root}/localtime"}) == "Asia/Tokyo"
    assert find_zone({"TZ": "CET", "CRON_TZ": "Europe/Rome"}) == "Europe/Rome"
    for given, zone in {
        ":Europe/Rome": "Europe/Rome",
        "CET": "CET",
        "": "UTC",
        "IST-5:30": "offset",
    }.items():
        assert find_zone({"TZ": given}) == zone


def test_copied_or_mounted_zone_is_known_by_its_content(root):
    assert find_zone({}) == "offset"
    (root / "localtime").symlink_to("zoneinfo/Etc/UTC")
    (root / "timezone").write_text("Etc/UTC\n")
    assert find_zone({}) == "Etc/UTC"
    (root / "localtime").write_text("\nJST-9\n")
    assert find_zone({}) == "Asia/Tokyo"
    (root / "timezone").write_text("Asia/Seoul\n")
    assert find_zone({}) == "Asia/Seoul"
