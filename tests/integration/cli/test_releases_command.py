"""The command `releases` with scripted answers of a node, in virtual time."""

import sys
from types import SimpleNamespace

import pytest

from node.api.client import Silent
from node.api.schemas.releases import ReleaseList, ReleaseRow, ReleaseVerdict
from node.cli.errors import releases


@pytest.mark.parametrize(
    ("down", "code", "waited"),
    [(range(5, 20), 0, 600), (range(595, 610), 0, 610), (range(5, 999), 3, 660)],
)
def test_a_wait_survives_a_restart_of_the_node(monkeypatch, tmp_path, down, code, waited):
    sleeps, requests = [], []
    monkeypatch.setattr(
        releases, "time", SimpleNamespace(monotonic=lambda: sum(sleeps), sleep=sleeps.append)
    )

    def answer(name, wanted):
        requests.append(wanted)
        if int(wanted.waited) in down:
            raise Silent(tmp_path, "the node closed the connection", "")
        return ReleaseVerdict(
            release=name, passed=True, reachable_nodes=[] if sleeps else ["ann", "bob"]
        )

    cli = SimpleNamespace(node=SimpleNamespace(release=answer), as_json=True)
    assert releases.check(cli, "1.0", wait="10m").code == code
    assert (requests[-1].waited, requests[-1].earlier_nodes) == (waited, "ann bob")


@pytest.mark.parametrize(("start", "code", "waited"), [(0, 0, 0), (4, 0, 4), (99, 3, releases.STARTUP)])
def test_a_check_right_after_the_deploy_waits_briefly_for_the_start(monkeypatch, start, code, waited):
    sleeps = []
    monkeypatch.setattr(
        releases, "time", SimpleNamespace(monotonic=lambda: sum(sleeps), sleep=sleeps.append)
    )

    def answer(name, _):
        if sum(sleeps) >= start:
            return ReleaseVerdict(release=name, passed=True)
        return ReleaseVerdict(release=name, passed=None, doubts=["no start"], awaits_start=True)

    cli = SimpleNamespace(node=SimpleNamespace(release=answer), as_json=True)
    assert (releases.check(cli, "1.0").code, sum(sleeps)) == (code, waited)


@pytest.mark.parametrize(
    ("name", "has_baseline"), [("4be1c07", True), ("2027.1.5-nightly+4be1c07", False)]
)
def test_the_list_fits_a_terminal_of_80_columns(monkeypatch, name, has_baseline):
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    seen = "2026-01-01T00:00:00Z"
    row = ReleaseRow(
        service="image-resizer",
        name=name,
        baseline=name,
        first_seen=seen,
        last_seen=seen,
        new=0,
        returned=0,
    )
    listed = ReleaseList([row])
    cli = SimpleNamespace(node=SimpleNamespace(releases=lambda _: listed), as_json=False)
    header, line, *_ = releases.releases(cli).text(listed).splitlines()
    assert max(len(header), len(line)) <= 80
    assert (name in line, line.endswith("unknown"), "BASELINE" in header) == (True, True, has_baseline)
