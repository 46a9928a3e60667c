"""Whether this machine runs a light node, for the verbs that do not leave the answer to the node."""

from contextlib import suppress

import msgspec

from node.api.client import NeedsFullNode, Refused, Unreachable
from node.api.refusals import LightNodeError
from node.cli.command import Cli, Problem

FULL_SECTIONS = ("filing", "bundle", "github", "pulls", "ci", "notify", "web")


class _FleetFile(msgspec.Struct):
    """The module of the whole file takes long to import."""

    light: bool = False
    seeds: list[str] = []


def why_not_full(cli: Cli) -> str:
    """Where to run a command that needs the fleet. Empty unless this is a light node, running or not."""
    with suppress(Unreachable, Refused):
        try:
            cli.node.settings()  # the cheapest question about the fleet
        except NeedsFullNode as error:
            return str(error)
        return ""
    return why_file_is_not_full(cli)


def why_file_is_not_full(cli: Cli) -> str:
    """The same without asking the node."""
    with suppress(OSError, msgspec.DecodeError):
        file = msgspec.json.decode((cli.places.directory / "fleet.json").read_bytes(), type=_FleetFile)
        if file.light:
            return str(LightNodeError("", file.seeds))
    return ""


def require_full_node(cli: Cli) -> None:
    """Raises `Problem` on a light node."""
    if reason := why_not_full(cli):
        raise Problem(reason)


def why_no_effect(cli: Cli, key: str) -> str:
    """A warning if this is a light node, and the setting is about issues, pull requests or notifications."""
    is_for_full = key.partition(".")[0] in FULL_SECTIONS and key != "bundle.lookback"
    reason = is_for_full and why_file_is_not_full(cli) and why_not_full(cli)
    return f"{key} has no effect, because {reason}" if reason else ""
