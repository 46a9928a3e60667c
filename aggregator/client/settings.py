"""The settings of the client: arguments of `install()` first, then `AGGREGATOR_*` variables, then defaults."""

from __future__ import annotations

import os
import sys

from aggregator import limits

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any, Literal

    Hook = Literal["main", "threads", "unraisable", "logging"]
    OnAbsent = Literal["spool", "drop"]

HOOKS = ("main", "threads", "unraisable", "logging")
LOG_LINES = 100
SYSTEM_SPOOL = "/var/spool/error-aggregator"
SYSTEM_SOCKET = "/run/error-aggregator/ingest.sock"
NO = ("0", "false", "no", "off")


class Settings:
    """See `api.install`. They do not change: if `install()` is called again, it makes new ones."""

    def __init__(self, environ: Mapping[str, str] = os.environ, **given: Any) -> None:
        def choose(name: str, default: Any) -> Any:
            value = given.get(name)
            return value if value is not None else environ.get(f"AGGREGATOR_{name.upper()}") or default

        self.service: str = choose("service", "") or program_name()
        self.release: str = choose("release", "")
        self.environment: str = str(choose("environment", ""))
        self.socket: str = choose("socket", "")
        self.spool: str = choose("spool", "")
        self.host: str = choose("host", "")
        self.on_absent: str = choose("on_absent", "spool")
        lines = str(choose("log_lines", LOG_LINES))
        self.log_lines = min(int(lines), limits.LOG_LINES) if lines.isdecimal() else LOG_LINES
        self.stack_trace = str(choose("stack_trace", True)).lower() not in NO
        self.with_variables = bool(given.get("with_variables"))
        allowed = given.get("env_allow")
        # None: the usual ones
        self.env_allow: tuple[str, ...] | None = None if allowed is None else tuple(allowed)
        hooks = given.get("hooks")
        self.hooks = frozenset[str](HOOKS if hooks is None else hooks)


def program_name() -> str:
    """The name of the script, or of the package that runs as `-m`."""
    arguments: list[str] = getattr(sys, "argv", None) or [""]
    folder, name = os.path.split(arguments[0])
    if name == "__main__.py":
        name = os.path.basename(folder)
    return name.removesuffix(".py") if name not in ("", "-c", "-m") else "python"


def socket_paths(settings: Settings, environ: Mapping[str, str] = os.environ) -> list[str]:
    """Where the node may listen, best first."""
    if settings.socket:
        return [settings.socket]
    runtime = environ.get("XDG_RUNTIME_DIR")
    if not runtime:
        return [SYSTEM_SOCKET]
    folder = os.path.join(runtime, "error-aggregator")
    paths = [os.path.join(folder, "ingest.sock"), SYSTEM_SOCKET]
    try:  # if the variable names /tmp, any user can make that folder
        is_foreign = os.stat(folder).st_uid not in (0, os.geteuid())
    except OSError:
        return paths
    return paths[::-1] if is_foreign else paths


def spool_directory(settings: Settings, environ: Mapping[str, str] = os.environ) -> str:
    """Where records wait while the node is away."""
    if settings.spool:
        return settings.spool
    if os.access(SYSTEM_SPOOL, os.W_OK | os.X_OK):
        return SYSTEM_SPOOL
    state = environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    return os.path.join(state, "error-aggregator", "spool")
