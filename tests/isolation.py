"""Keeps the tests apart from the machine: from its settings, its running node, its variables and its long paths.

A test process and the fork server do not see a system-wide installation. Programs that inherit the environment get a
settings file, a socket and a spool of their own. A test that builds the environment of a new interpreter itself passes
`--config`, or adds `own_variables()`.
"""

import atexit
import os
import shutil
from importlib import import_module
from pathlib import Path

from tests.short_paths import make_short_directory, shorten_tmpdir

# Nobody can create this directory, not even root, so a test cannot leave anything in it for the next test.
NOWHERE = "/proc/nowhere"
SYSTEM_PATHS = {
    "aggregator.client.settings": ("SYSTEM_SOCKET", "SYSTEM_SPOOL"),
    "node.config.load": ("SYSTEM_FILE", "SYSTEM_STATE", "SYSTEM_RUNTIME"),
}
REMOVED_PREFIXES = ("AGGREGATOR_", "XDG_", "GITHUB_", "GH_", "SENTRY_", "OTEL_")
KEPT_PREFIX = "AGGREGATOR_TEST_"
# The variables of sudo, doas and systemd. A terminal or a CI runner often runs in a unit.
REMOVED = {
    *("SUDO_USER", "DOAS_USER", "INVOCATION_ID", "MANAGERPID", "SYSTEMD_EXEC_PID", "JOURNAL_STREAM"),
    *("NOTIFY_SOCKET", "WATCHDOG_PID", "WATCHDOG_USEC", "CREDENTIALS_DIRECTORY", "STATE_DIRECTORY"),
}
OWN_PLACES = {
    "XDG_CONFIG_HOME": "config",
    "AGGREGATOR_NODE_DIRECTORY": "state",
    "AGGREGATOR_SOCKET": "ingest.sock",
    "AGGREGATOR_SPOOL": "spool",
}


def isolate_process() -> None:
    """Call this once, before the modules under test are imported."""
    shorten_tmpdir()
    hide_installation()
    directory = make_short_directory("pytest-own-")
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    _create_settings(directory / OWN_PLACES["XDG_CONFIG_HOME"])
    for name in list(os.environ):
        if name in REMOVED or (name.startswith(REMOVED_PREFIXES) and not name.startswith(KEPT_PREFIX)):
            del os.environ[name]
    os.environ.update({name: str(directory / place) for name, place in OWN_PLACES.items()})
    os.environ["XDG_STATE_HOME"] = str(directory)


def hide_installation() -> None:
    """Moves the paths of the system's service below `NOWHERE`. Other modules copy them when they are imported."""
    for module_name, names in SYSTEM_PATHS.items():
        module = import_module(module_name)
        for name in names:
            path = getattr(module, name)
            setattr(module, name, type(path)(f"{NOWHERE}{path}"))


def find_real_path(hidden: Path) -> Path:
    """Returns the path that a new interpreter uses in the place of a hidden one."""
    return Path(str(hidden).removeprefix(NOWHERE))


def own_variables() -> dict[str, str]:
    """The variables that give a program the empty settings file and the other places of this test process."""
    return {name: os.environ[name] for name in OWN_PLACES}


def _create_settings(config_home: Path) -> None:
    settings = config_home / "error-aggregator" / "config.toml"
    settings.parent.mkdir(parents=True)
    settings.touch()
    # Slow tests that install packages may need the developer's package index.
    usual = Path(os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config"))
    for installer in ("pip", "uv"):
        (config_home / installer).symlink_to(usual / installer)
