"""The packages that tests install. `make` fetches them from lock files, so that no test of CI downloads any."""

import sys
from pathlib import Path

TESTS = Path(__file__).parents[1]
# Add this file to a project whose check creates virtual environments, and they take almost no time.
QUICK_VENV = {"venv.py": Path(__file__).with_name("quick_venv.py").read_text()}


def find_wheels() -> Path:
    """Returns the directory with the wheels of the two Python lock files."""
    return _require_fetched(Path(sys.prefix, "wheels"))


def find_node_modules(folder: str) -> Path:
    """Returns the installed packages of a folder in `tests` that has a lock file, such as `packages/jest-29`."""
    return _require_fetched(TESTS / folder / "node_modules")


def _require_fetched(directory: Path) -> Path:
    assert (directory / ".fetched").exists(), f"{directory} is incomplete: run `make setup-tests`"
    return directory
