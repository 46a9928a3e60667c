"""Gives `tmp_path` a short base directory. The path of pytest's own contains `TMPDIR` and the name of the account."""

import os
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

from tests.short_paths import make_short_directory

PREFIX = "pytest-"
FAILED = "failed"  # A file with this name marks the directory of a failed run.
KEPT_RUNS = 3


def use_short_base(config: pytest.Config) -> None:
    """Does nothing if `--basetemp` is set, as it is in each worker of xdist."""
    if not config.option.basetemp:
        config.option.basetemp = make_short_directory(PREFIX)
        config.pluginmanager.register(_Cleaner(config.option.basetemp))


class _Cleaner:
    """Removes the base directory at the end, unless a test has failed."""

    def __init__(self, base: Path) -> None:
        self._base, self._has_failed = base, False

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._has_failed |= report.failed

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if self._has_failed:
            terminalreporter.write_line(f"The temporary files of this run are kept in {self._base}")

    def pytest_unconfigure(self) -> None:
        if not self._has_failed:
            _remove(self._base)
            return
        (self._base / FAILED).touch()
        remove_old_runs(self._base.parent)


def remove_old_runs(parent: Path) -> None:
    """Keeps the latest failed runs of this account. A run that is still going has no marker, so it stays too."""
    ended = {}
    for base in parent.glob(f"{PREFIX}????????"):
        with suppress(OSError):  # The run has no marker, or another run has just removed it.
            if base.lstat().st_uid == os.geteuid():
                ended[base] = (base / FAILED).stat().st_mtime
    for base in sorted(ended, key=ended.__getitem__)[:-KEPT_RUNS]:
        _remove(base)


def _remove(directory: Path) -> None:
    shutil.rmtree(directory, ignore_errors=True)
    if directory.exists():  # Some tests leave directories that their owner may not enter or change.
        subprocess.run(["chmod", "-R", "u+rwX", directory], capture_output=True, check=False)
        shutil.rmtree(directory, ignore_errors=True)
