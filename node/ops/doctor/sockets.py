"""The sockets of the node, and whether programs of this user reach them."""

import grp
import os
import socket
import stat
from collections.abc import Mapping, Sequence
from pathlib import Path

from aggregator.client.settings import (
    SYSTEM_SOCKET,
    SYSTEM_SPOOL,
    Settings,
    socket_paths,
    spool_directory,
)
from node.api.schemas.status import Finding
from node.cluster.fleet_file import NODE_KEY
from node.config.load import may_create
from node.ingest.sockets import CONTROL_MODE, OTHER_PLACE, SocketError, bind_loopback, group_name
from node.ops.doctor.case import Case, no_access, ok, problem, unknown, user_name
from node.ops.systemd import remedy_of

SECONDS = 2.0  # for a connection


def check_sockets(case: Case) -> list[Finding]:
    ingest = case.config.ingest
    mode = int(ingest.socket_mode, 8)
    found = [
        check_socket("ingest", mode, ingest.group, case),
        check_socket("datagram", mode, ingest.group, case),
        check_socket("control", CONTROL_MODE, "", case),
    ]
    return found + check_folder(case.places.ingest.parent, mode, case)


def check_socket(role: str, mode: int, group: str, case: Case) -> Finding:
    path: Path = getattr(case.places, role)
    about = str(path)
    try:
        seen = path.stat()
    except PermissionError as error:
        return no_access("socket", error, path)
    except OSError:
        if path.is_symlink():
            return unknown("socket", "links to a directory that a container does not see", "", about)
        if case.node:
            return problem(
                "socket", "does not exist, although the node is running", "restart the node", about
            )
        if not may_create(path.parent):
            # A user without a node of their own may only be looking at the service.
            finding = problem if os.path.exists(case.places.directory / NODE_KEY) else unknown
            return finding(
                "socket", "does not exist, and this account cannot create it", OTHER_PLACE, about
            )
        return ok("socket", "does not exist yet; the node creates it when it starts", about)
    if not stat.S_ISSOCK(seen.st_mode):
        return problem(
            "socket", "is not a socket", "remove it, or set ingest.socket to another path", about
        )
    if seen.st_uid not in (case.user, 0):
        return unknown(
            "socket", f"belongs to a node run by {user_name(seen.st_uid)}", OTHER_PLACE, about
        )
    remedy = "restart the node, which resets the socket's mode and group"
    if role in case.places.passed:
        remedy = remedy_of(role, path)
    its_mode = stat.S_IMODE(seen.st_mode)
    its_group = group_name(seen.st_gid)
    if its_mode != mode:
        return problem("socket", f"has mode {its_mode:04o}, not {mode:04o}", remedy, about)
    if group and its_group != group:
        return problem("socket", f"has group {its_group}, not {group}", remedy, about)
    return ok("socket", f"mode {mode:04o}, group {its_group}", about)


def check_folder(folder: Path, mode: int, case: Case) -> list[Finding]:
    """Whether other users can reach the sockets, and cannot replace them."""
    try:
        seen = folder.stat()
    except OSError:
        return []  # the findings about the sockets say why
    if seen.st_uid not in (case.user, 0) and not case.is_service:
        return []  # the findings about the sockets name the other user
    if seen.st_mode & 0o002:  # with the sticky bit, too: a user can take the name while no node runs
        remedy = f"give ingest.socket a directory of its own; or, if nothing else uses this one, chmod 0755 {folder}"
        return [
            problem(
                "socket", "any account can replace the sockets in this directory", remedy, str(folder)
            )
        ]
    is_for_others = case.config.ingest.group or mode & 0o006
    closed = [each for each in (folder, *folder.parents) if not each.stat().st_mode & 0o001]
    if not is_for_others or not closed:
        return []
    remedy = "set ingest.socket to a path that they can reach, for example under /run"
    return [
        problem(
            "socket",
            "other accounts cannot enter this directory to reach the socket",
            remedy,
            str(closed[0]),
        )
    ]


def check_sentry(case: Case) -> Finding | None:
    """Whether Sentry SDKs can connect, if the port for them is switched on."""
    sentry = case.config.sentry
    address = ", ".join(filter(None, (sentry.listen, sentry.remote_listen)))
    if not address:
        return None
    trouble = case.node.sentry if case.node else ""
    if case.node is None and sentry.listen:
        try:
            bind_loopback(sentry.listen, "sentry.listen").close()
        except SocketError as error:
            trouble = str(error)
    if trouble:
        found, _, remedy = trouble.rpartition(": ")
        return problem("sentry", found, remedy, address)
    return ok("sentry", "Sentry SDKs can report there", address)


def check_client(environment: Mapping[str, str], ingest: Path, running: bool) -> list[Finding]:
    """Whether this user's programs can reach the node. `ingest`: the socket of the node."""
    silent: list[Path] = []
    for each in socket_paths(Settings(environ=environment), environment):
        path = Path(each)
        error = try_to_connect(path)
        if error is None:
            return [ok("client", "this account's programs can reach the node there", each)]
        if isinstance(error, PermissionError):
            return [problem("client", *explain_denied(path, environment.get("XDG_RUNTIME_DIR")), each)]
        silent.append(path)
    if not running or ingest in silent:
        return []  # the findings about the node and its socket say it
    tried = ", ".join(map(str, silent))
    remedy = f"set AGGREGATOR_SOCKET={ingest} in the programs' environment"
    return [
        problem(
            "client",
            f"this account's programs report to {tried}, but the node listens at {ingest}",
            remedy,
        )
    ]


def try_to_connect(path: Path) -> OSError | None:
    """The error; None if something listens there."""
    with socket.socket(socket.AF_UNIX) as probe:
        probe.settimeout(SECONDS)
        try:
            probe.connect(str(path))
        except OSError as error:
            return error
    return None


def explain_denied(path: Path, runtime: str | None) -> tuple[str, str]:
    """Why this user may not use the socket, and the remedy. `runtime`: the folder for sockets of this user."""
    user = user_name(os.getuid())
    if runtime and path.is_relative_to(runtime) and not os.access(runtime, os.X_OK):
        reason = f"XDG_RUNTIME_DIR is {runtime}, which belongs to another account"
        return reason, f"unset the variable, or log in as {user} instead of using su"
    reason = f"{user} may not write to this socket"
    try:
        group = grp.getgrgid(path.stat().st_gid).gr_name
    except OSError, KeyError:
        group = ""
    if group not in ("", "root") and str(path) == SYSTEM_SOCKET:
        return reason, f"as root: usermod -aG {group} {user}; then log in again"
    return (
        reason,
        "ask the node's administrator to set ingest.group to a group that the reporting accounts belong to",
    )


def check_client_spool(environment: Mapping[str, str], watched: Sequence[str]) -> list[Finding]:
    """Whether the node finds what programs of this user leave while it is away. `watched`: its spool directories."""
    settings = Settings(environ=environment)
    path = spool_directory(settings, environment)
    if settings.on_absent == "drop" or not watched or path in watched:
        return []
    remedy = f"set AGGREGATOR_SPOOL={watched[0]} in the programs' environment"
    if path != SYSTEM_SPOOL:  # which belongs to another node
        remedy += ", or add this directory to ingest.spool"
    return [
        problem(
            "spool",
            "this account's programs write errors to a spool that the node does not read",
            remedy,
            path,
        )
    ]
