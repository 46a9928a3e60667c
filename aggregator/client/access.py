"""Whether the errors of this process can reach a node, and the fix if permissions prevent it."""

from __future__ import annotations

import contextlib
import grp
import os
import stat

from aggregator.client import settings as places
from aggregator.client.private_node.directory import find_private_spool, is_private_socket
from aggregator.client.settings import Settings, socket_paths, spool_directory

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

DENIED = (
    "aggregator: this program may use neither the node's socket nor its spool, so it reports nothing."
)
SYSTEM_GROUP = "error-aggregator"
UNMAPPED = 65534  # PrivateUsers= shows all other groups as this one
DATABASE = "state.db"  # of a user's own node, beside its spool


def is_spool_read(settings: Settings, environ: Mapping[str, str] = os.environ) -> bool:
    """False for the spool in the home folder, if the machine's node runs as another user."""
    directory = spool_directory(settings, environ)
    if directory in (settings.spool, places.SYSTEM_SPOOL, find_private_spool(settings.socket)):
        return True
    if os.path.exists(os.path.join(os.path.dirname(directory), DATABASE)):
        return True
    return not os.path.isdir(places.SYSTEM_SPOOL) and not _find_denied_socket(settings)


def explain_denial(settings: Settings) -> str:
    """One line with the fix, if permissions keep this process from both the node and its spool. Otherwise ""."""
    path = _find_denied_socket(settings)
    if not path:
        return ""
    if (
        settings.on_absent != "drop"
        and may_create(spool_directory(settings))
        and is_spool_read(settings)
    ):
        return ""
    if is_private_socket(path):
        return f"{DENIED} Run `aggregator exec` under the account of this program."
    group = _find_group(path)
    if not group:
        return f"{DENIED} Give its account access to {path}: see the node's setting ingest.group."
    if (
        "INVOCATION_ID" in os.environ and "MANAGERPID" not in os.environ
    ):  # a user's unit cannot add groups
        return f"{DENIED} Add SupplementaryGroups={group} to its unit."
    return f"{DENIED} Add its account to the group {group}."


def _find_denied_socket(settings: Settings) -> str:
    """A socket that this process may not use, or "" if there is none, or it may use another."""
    denied = ""
    for path in socket_paths(settings):
        if os.access(path, os.W_OK, effective_ids=True):
            return ""
        with contextlib.suppress(OSError):  # it does not exist
            with contextlib.suppress(PermissionError):
                os.stat(path)
            denied = path
    return denied


def may_create(directory: str) -> bool:
    directory = os.path.abspath(directory)
    while directory != "/" and not os.path.exists(directory):
        directory = os.path.dirname(directory)
    return os.access(directory, os.W_OK | os.X_OK, effective_ids=True)


def _find_group(path: str) -> str:
    """The group whose members may use the socket, or "" if joining it is no fix."""
    try:
        found = os.stat(path)
    except OSError:
        return ""
    if not found.st_gid or not found.st_mode & stat.S_IWGRP:
        return ""
    if found.st_gid == UNMAPPED:
        return SYSTEM_GROUP
    try:
        return grp.getgrgid(found.st_gid).gr_name
    except KeyError:  # in a container
        return str(found.st_gid)
