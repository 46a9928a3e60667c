"""The check of `pulls.read_only`. The command line runs it, because the service cannot look into home directories."""

import os
from collections.abc import Mapping
from pathlib import Path

import trio

from aggregator.pulls.fix import Fix
from node.api.schemas.status import Finding
from node.config import Loaded, SetupError
from node.config.load import service_user
from node.config.read_only import list_private_paths, resolve_directories
from node.ops.doctor.case import ok, problem, unknown
from node.sandbox import start
from node.sandbox.check import run_without_repository

_CHECK = "read_only"
# The name sorts before override.conf, so that the operator's own `InaccessiblePaths=` still applies.
_DROP_IN = f"/etc/systemd/system/{start.UNIT}@.service.d/10-read-only.conf"
_INACCESSIBLE = ("/tmp", "/var/tmp", "/srv", "/mnt", "/media")  # noqa: S108
_LOOK = """\
for each; do
    if [ ! -d "$each" ]; then echo hidden; elif [ -r "$each" ] && [ -x "$each" ]; then echo ok; else echo closed; fi
done
"""
_OPEN_IT = "let every account read it, because checks run under an account of their own"


def check_read_only(loaded: Loaded, environment: Mapping[str, str]) -> list[Finding]:
    """Ask a real sandbox whether it can read each directory."""
    pulls = loaded.config.pulls
    is_service = service_user() is not None and os.geteuid() in (0, service_user())
    if is_service and any(each.startswith("~") for each in pulls.read_only):
        return [
            problem(_CHECK, "the service has its own home directory", "replace ~ with an absolute path")
        ]
    try:
        directories = resolve_directories(
            pulls.read_only, environment, list_private_paths(loaded, environment)
        )
    except SetupError as error:
        found, _, remedy = str(error).partition(": ")
        return [problem(_CHECK, found, remedy)]
    if missing := [each for each in directories if not os.path.isdir(each)]:
        return [
            problem(
                _CHECK,
                "is no directory that this account can reach",
                "create it, open the directories above it, or correct pulls.read_only",
                each,
            )
            for each in missing
        ]
    look = ("sh", "-c", _LOOK, "sh", *directories)
    fix = Fix(fixer="doctor", title="", reason="", edit=(look,), check=(), read_only=directories)
    try:
        output = trio.run(run_without_repository, fix, dict[str, str](), None)
    except SetupError as error:
        found, _, remedy = str(error).partition(": ")
        return [problem(_CHECK, found, remedy)]
    except start.SandboxError as error:
        return [unknown(_CHECK, f"the sandbox did not start: {error}")]
    states = dict(zip(directories, output.split(), strict=False))
    hidden = [each for each in directories if states.get(each) == "hidden"]
    if hidden and os.access(start.SOCKET, os.W_OK):
        steps = f"write these lines to {_DROP_IN}, and run `systemctl daemon-reload`:"
        remedy = "\n".join([steps, *_write_drop_in(directories)])
        return [problem(_CHECK, f"the sandbox's unit hides {', '.join(hidden)}", remedy)]
    return [
        ok(_CHECK, "checks can read it", each)
        if states.get(each) == "ok"
        else problem(_CHECK, "checks cannot read it", _OPEN_IT, each)
        for each in directories
    ]


def _write_drop_in(directories: Mapping[str, str]) -> list[str]:
    """The lines that show `directories` to the sandbox's unit.

    systemd cannot mount anything below an inaccessible path, so an empty file system hides such a path instead.
    """
    lines = ["[Service]", "ProtectHome=tmpfs"]
    opened = [
        top for top in _INACCESSIBLE if any(Path(each).is_relative_to(top) for each in directories)
    ]
    if opened:
        closed = " ".join(f"-{top}" for top in _INACCESSIBLE if top not in opened)
        lines += ["InaccessiblePaths=", f"InaccessiblePaths={closed}"]
        lines += [f"TemporaryFileSystem={top}:ro" for top in opened if top not in directories]
    for path, real in directories.items():
        # A link inside another listed directory is already visible, and leads to its mounted target.
        if path == real or not any(str(parent) in directories for parent in Path(path).parents):
            mount = ":".join(
                f'"{each}"' if " " in each else each for each in dict.fromkeys((real, path))
            )
            lines.append(f"BindReadOnlyPaths=-{mount.replace('%', '%%')}")
    return lines
