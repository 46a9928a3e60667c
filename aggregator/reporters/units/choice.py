"""Which services are reported. `aggregator units enable` and `disable` keep that in drop-in files of systemd."""

import contextlib
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

SYSTEM = Path("/etc/systemd/system")
WATCHER = "error-aggregator-units.service"
DROP_IN = "error-aggregator-failed.conf"

_INSTANCE = re.compile(r"@[^@]{1,255}\.service$")


def find_unit_folder(user: bool, environment: Mapping[str, str]) -> Path:
    if user:
        return Path(environment.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "systemd/user"
    return SYSTEM


def is_any_enabled(folder: Path) -> bool:
    return any(map(_enables, folder.glob(f"*.d/{DROP_IN}")))


def find_enabled_since(folder: Path, names: Sequence[str]) -> float | None:
    """When the service with these names was enabled (Unix seconds), or None. The most specific file decides."""
    for name in (*names, *(_INSTANCE.sub("@.service", name) for name in names), "service"):
        path = folder / f"{name}.d" / DROP_IN
        with contextlib.suppress(OSError):
            since = path.stat().st_mtime
            return since if _enables(path) else None
    return None


def _enables(path: Path) -> bool:
    try:
        return b"\nOnFailure=" in path.read_bytes()
    except OSError:
        return False
