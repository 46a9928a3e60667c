"""The facts that all checks use, and the three results of a check.

A remedy never changes files of another user or of the system, because people follow it without a second thought.
"""

import os
import pwd
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from node.api.schemas.status import Finding
from node.config import Config, Loaded, Places
from node.config.load import service_user
from node.store import StoreError

if TYPE_CHECKING:
    from node.github.access import GitHub, GitHubAccess

OK, PROBLEM, UNKNOWN = "ok", "problem", "unknown"


def ok(check: str, found: str, about: str = "") -> Finding:
    return Finding(check, about, OK, found)


def advice(check: str, found: str, suggestion: str) -> Finding:
    return Finding(check, "", OK, found, suggestion)


def problem(check: str, found: str, remedy: str, about: str = "") -> Finding:
    return Finding(check, about, PROBLEM, found, remedy)


def unknown(check: str, found: str, remedy: str = "", about: str = "") -> Finding:
    return Finding(check, about, UNKNOWN, found, remedy)


def no_access(check: str, error: OSError, path: Path, verb: str = "access") -> Finding:
    found = f"this account cannot {verb} it ({error.strerror})"
    return unknown(check, found, "run this under the node's account", str(path))


@dataclass(frozen=True, kw_only=True)
class NodeFacts:
    """Facts that only the running node knows."""

    storage: StoreError | None = None  # why it cannot write its database
    services: Sequence[str] = ()  # that reported errors
    losses: Sequence[Finding] = ()  # programs that lost errors
    faults: Sequence[str] = ()  # Each sentence describes a fault of this machine.
    neighbours: Sequence[str] = ()  # peer ids of the members that it is connected with
    sentry: str = ""  # why Sentry SDKs cannot connect
    network: str = ""  # why other machines may not reach it
    others: int = 0  # members besides this node that should be online
    gone: int = 0  # members that said goodbye, or have been absent for a day
    light_machines: int = 0
    fleet: Sequence[Finding] = ()  # problems that `status` shows, too
    crowded: bool = False  # by strangers that know the network key
    surplus: Sequence[str] = ()  # peer ids of members that joined with a used-up invitation
    addresses: Sequence[str] = ()  # of other members, with peer ids
    # seconds that this clock is ahead, by peer
    clocks: Mapping[str, float] = field(default_factory=dict[str, float])


@dataclass(frozen=True, kw_only=True)
class Case:
    loaded: Loaded
    environment: Mapping[str, str]
    places: Places
    user: int  # that the node runs as
    token: str = ""  # its kind and source; empty: there is none
    token_trouble: str = ""  # why the token cannot be used
    github: GitHub | None = None  # None: there is no token, or GitHub is not to be asked
    node: NodeFacts | None = None  # None: no node runs here

    @property
    def config(self) -> Config:
        return self.loaded.config

    @property
    def is_service(self) -> bool:
        """Whether this is the node of the machine, not one that a user runs privately."""
        return self.user in (0, service_user())


def make_case(
    access: GitHubAccess, places: Places, offline: bool, node: NodeFacts | None = None
) -> Case:
    """`offline`: do not ask GitHub. `node`: None if none runs here."""
    token = access.token
    return Case(
        loaded=access.settings.loaded,
        environment=access.settings.environment,
        places=places,
        user=os.geteuid() or owner_of(places.directory),
        token=f"{token.kind.value} from {token.source}" if token else "",
        token_trouble=access.token_trouble,
        github=None if offline else access.github,
        node=node,
    )


def owner_of(path: Path) -> int:
    """The user id of the owner, or root's if the path does not exist."""
    try:
        return path.stat().st_uid
    except OSError:
        return 0


def user_name(number: int) -> str:
    try:
        return pwd.getpwuid(number).pw_name
    except KeyError:
        return str(number)
