"""`make install` keeps the previous program until the new one has started. A shell function stands in for systemd."""

import re
import subprocess

import pytest

from tests.fleet.harness import ROOT


def upgrade(home, version, *, running, starts):
    script = (ROOT / "tools/install.sh").read_text()
    functions = re.findall(r"^(?:replace_program|restart)\(\) \{.*?^\}", script, re.M | re.S)
    new = home.with_suffix(".new")
    new.mkdir()
    (new / "version").write_text(version)
    systemctl = (
        f'systemctl() {{ [ "$1" = restart ] && return {int(not starts)}; return {int(not running)}; }}'
    )
    return subprocess.run(
        ["sh", "-euc", "\n".join([*functions, systemctl, 'replace_program "$home.new"; restart'])],
        env={"PATH": "/usr/bin:/bin", "home": str(home), "dest": "", "docs": "docs"},
        capture_output=True,
        text=True,
    )


@pytest.mark.long
def test_the_previous_program_stays_until_a_new_one_has_started(tmp_path):
    for version, running, starts, status, previous in (
        ("1", False, False, 0, {}),
        ("2", True, False, 1, {"program.old": "1"}),
        ("3", False, False, 1, {"program.old": "1"}),
        ("4", False, True, 0, {}),
        ("5", False, True, 0, {"program.old": "4"}),  # the operator has stopped the node
    ):
        done = upgrade(tmp_path / "program", version, running=running, starts=starts)
        found = {each.name: (each / "version").read_text() for each in tmp_path.iterdir()}
        assert (done.returncode, found) == (status, {"program": version} | previous)
        assert ("The previous program is in" in done.stderr) == bool(status)
