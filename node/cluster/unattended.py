"""Join a fleet without an operator: with the invitation in a file, or in a systemd credential.

The node counts alone until a member has admitted it. It never changes or removes the invitation, because
configuration management would put it back. It never changes the role of a member, because that removes data.
"""

import math
import os
import random
import stat
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import structlog
import trio

from aggregator.base.decoding import decode_text
from aggregator.base.reason import Reason
from aggregator.cluster.invitation import BadToken, Token
from aggregator.cluster.light.trouble import add_other_addresses
from node.clock import Clock, wait_beat
from node.cluster import NetworkError, fleet_file
from node.cluster.admission import INPUT_BYTES, ask_fleet, find_invitations, read_invitation
from node.cluster.join import check_joinable, membership_for, save_fleet, write_fleet
from node.cluster.role import changes_role, name_role
from node.config import Loaded
from node.config.load import SYSTEM_FILE, find_credential, service_user, standard_files
from node.identity import (
    KEY_BYTES,
    IdentityError,
    from_seed,
    load_or_make,
    remedy_for_copy,
    save_identity,
)
from node.rest import wait_or_rest

log = structlog.get_logger("join")

NAME = "invitation"  # of the credential, and of the file beside the settings
LOOK = 2.0  # seconds between two looks at the files
LIGHT_LOOK = 30.0  # the same for a light member, which hardly ever wakes otherwise
AT_START = 15.0  # seconds that the first attempt may delay the start
AT_STOP = 3.0  # seconds that the last attempt may delay the stop
LONGEST_PAUSE = 30.0  # seconds between two attempts while nobody answers
AFTER_REFUSAL = 300.0  # seconds; a wrong clock or a full disk may have been the cause


class NotAdmittedYet(NetworkError):
    """A member that has just started does not know yet which invitations are used up."""


class EmptyInvitation(BadToken):
    """The command that should have written it has probably failed."""


class OtherRole(IdentityError):
    """The invitation would change the role of this machine."""


@dataclass
class Source:
    """A place for an invitation, and the state of the one that is there."""

    path: Path
    remedy: str  # how to replace the invitation
    version: object = None  # of the file; None if it is absent
    pause: float = LOOK
    due: float = 0.0
    trouble: tuple[str, str] | None = None  # the cause and the remedy
    is_empty: bool = False


def find_sources(loaded: Loaded, environment: Mapping[str, str]) -> list[Source]:
    if not loaded.config.network.enabled:
        return []
    is_service = os.geteuid() in (0, service_user())
    settings = loaded.path or SYSTEM_FILE
    # A user's node may read the system's settings, but the invitation there is for the service.
    if settings == SYSTEM_FILE and not is_service:
        settings = standard_files(environment)[0]
    paths = [settings.absolute().with_name(NAME)]
    if (
        is_service and not loaded.path and service_user() is None
    ):  # root, as in a container, may use either folder
        paths.append(standard_files(environment)[0].absolute().with_name(NAME))
    sources = [Source(path, f"put a new invitation into {path}") for path in paths]
    if credential := find_credential(environment, NAME):
        remedy = (
            "put a new invitation into /etc/credstore/error-aggregator.invitation, and restart the node"
        )
        if "credentials" not in credential.parts:  # not systemd's folder, but a mounted secret
            remedy = f"put a new invitation into {credential}"
        sources.append(Source(credential, remedy))
    return sources


class Joiner:
    def __init__(self, directory: Path, sources: Sequence[Source], clock: Clock) -> None:
        self._directory, self._sources, self._clock = directory, sources, clock
        self._new_identity = from_seed(os.urandom(KEY_BYTES))  # for a disk that is a copy
        self.window = 0  # seconds, of the fleet that invites; 0 if unknown
        self.fleet_id = b""  # of that fleet
        self.expects_light = False  # the invitation that this node tries is a light one

    def troubles(self) -> list[tuple[str, str]]:
        """The cause and the remedy for each invitation that has not worked."""
        return [each.trouble for each in self._sources if each.trouble]

    def why_not_file(self, _repository: str) -> Reason | None:
        """The fleet would not recognise the issues that this node creates before it joins."""
        return Reason.NOT_SYNCED if self._expects_fleet() else None

    def may_mark_due(self, _repository: str) -> bool:
        """The fleet may have other thresholds."""
        return not self._expects_fleet()

    def _expects_fleet(self) -> bool:
        """An empty file may be a placeholder on a machine that works alone, and must not stop its issues."""
        return any(each.trouble and not each.is_empty for each in self._sources)

    async def join_at_start(self) -> None:
        """Try once before the node is ready, so that even a machine with a short life hands over its errors."""
        with trio.move_on_after(AT_START):
            await self._try_sources()

    async def wait_joined(self, stop: trio.Event) -> bool:
        """True when the node must start its services again, as after a join. Else False when `stop` is set.

        A light node tries once more at its stop, because its disk may be gone afterwards.
        """
        joined = is_light = waits_as_light = False
        fleet = None
        with suppress(IdentityError):
            fleet = fleet_file.read(self._directory / fleet_file.NAME)
            is_light = bool(fleet and fleet.light)
            waits_as_light = not fleet and self.expects_light

        async def keep_trying() -> None:
            nonlocal joined
            while not (joined := await self._try_sources()):  # no event tells of a new file
                if waits_as_light and not (self.expects_light and self.troubles()):
                    break  # the light invitation has gone
                wait = wait_or_rest if fleet and not self.troubles() else wait_beat
                await wait(LIGHT_LOOK if is_light else LOOK)
            nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(keep_trying)
            await stop.wait()
            nursery.cancel_scope.cancel()
        if stop.is_set() and (is_light or self.expects_light):
            return joined or await self._try_at_stop()
        return not stop.is_set()

    async def _try_at_stop(self) -> bool:
        for source in self._sources:
            if source.due < math.inf:
                source.due = 0.0
        with trio.move_on_after(AT_STOP):
            return await self._try_sources()
        return False

    async def _try_sources(self) -> bool:
        for source in self._sources:
            version = _version_of(source.path)
            if version != source.version:
                source.version, source.pause, source.due, source.trouble = version, LOOK, 0.0, None
            if version and self._clock.elapsed() >= source.due and await self._try(source):
                for each in self._sources:
                    each.trouble = None
                return True
        return False

    async def _try(self, source: Source) -> bool:
        pause, trouble, joined = AFTER_REFUSAL, None, False
        source.is_empty = False
        try:
            token = read_token_file(source.path)
            fleet = fleet_file.read(self._directory / fleet_file.NAME)
            spare_for = fleet if fleet and self._is_spare(token, fleet) else None
            if self._needs(token, fleet) or (spare_for and await self._is_shut_out(spare_for)):
                self.window, self.expects_light = token.length, token.light
                self.fleet_id = token.fleet
                source.trouble = source.trouble or ("no machine has answered yet", "wait a moment")
                await self.join(token)
                joined = True
            pause = AFTER_REFUSAL if spare_for else math.inf
        except NetworkError as error:
            remedy = "start a node of the fleet, and open its port"
            if isinstance(error, NotAdmittedYet):
                remedy = "wait two minutes, or start the machine that made the invitation"
            trouble = str(error), f"{remedy}. This node keeps trying"
            # Machines that boot together must not return together.
            pause = source.pause * random.uniform(0.5, 1)  # noqa: S311
            source.pause = min(2 * source.pause, LONGEST_PAUSE)
        except OtherRole as error:
            remedy = "remove the file. To change the role, stop the node and run aggregator join"
            trouble = f"{source.path} {error}", remedy
        except IdentityError as error:
            trouble = str(error), source.remedy
        except (OSError, BadToken) as error:
            source.is_empty = isinstance(error, EmptyInvitation)
            if not (self._directory / fleet_file.NAME).exists():  # a member needs no invitation
                trouble = _explain_unreadable(source, error)
        if trouble and trouble != source.trouble:
            log.warning("could not join the fleet", reason=trouble[0], remedy=trouble[1])
        source.due, source.trouble = self._clock.elapsed() + pause, trouble
        return joined

    def _needs(self, token: Token, fleet: fleet_file.FleetFile | None) -> bool:
        """A member uses an invitation only if its disk is a copy, or if it is locked out. Raises `OtherRole`."""
        if (fleet and fleet.id != token.fleet) or remedy_for_copy(self._directory):
            return True
        if changes_role(self._directory, fleet, token.light):
            raise OtherRole(
                f"invites {name_role(token.light)} nodes, "
                f"but this machine joined as a {name_role(not token.light)} node"
            )
        if fleet is None:
            return True
        if fleet.member.invitation == token.invitation:
            return False
        newest = max(key.generation for key in fleet.network_keys)
        return not fleet.member.signature or any(key.generation > newest for key in token.network_keys)

    def _is_spare(self, token: Token, fleet: fleet_file.FleetFile) -> bool:
        """Whether a light member could use this invitation in place of its own."""
        is_other = token.invitation != fleet.member.invitation
        return fleet.light and is_other and self._clock.now() <= token.invitation.expires

    async def _is_shut_out(self, fleet: fleet_file.FleetFile) -> bool:
        """A light member knows no bans, so it asks. If it took any other invitation, two of them would take turns."""
        from node.cluster.light.admission import call_full_nodes

        node = load_or_make(self._directory / fleet_file.NODE_KEY)
        try:
            _, tested = await call_full_nodes(fleet, node)
        except IdentityError:
            return True
        return not any(each.answered for each in tested)

    async def join(self, token: Token) -> None:
        """Raises `NetworkError` if nobody admits the node now, and `IdentityError` if the invitation is refused."""
        directory, key = self._directory, self._directory / fleet_file.NODE_KEY
        before = check_joinable(directory, token, self._clock.now())
        is_copy = bool(remedy_for_copy(directory))
        node = self._new_identity if is_copy else load_or_make(key)
        if is_copy and token.light and not changes_role(directory, before, token.light):
            # A light node delivers only the pages of its own identity, so it must not count under the old one.
            save_fleet(
                directory, token, membership_for(node, token, before), token.addresses, self._clock.now()
            )
            save_identity(key, node)
            log.info("took a new identity", reason="this disk is a copy", peer=node.peer)
            return
        file, tested = await ask_fleet(token, node, before)
        if not any(each.answered for each in tested):
            why = tested[0].why if tested else "the invitation has no address"
            tried = [each.address for each in tested]
            raise NetworkError(f"no machine answers ({add_other_addresses(why, tried)})")
        if not file.member.signature:
            raise NotAdmittedYet("the machines that answer have not caught up with their fleet yet")
        write_fleet(directory, token, file, self._clock.now())
        if is_copy:
            save_identity(key, node)
        log.info("joined the fleet", fleet=token.name, peer=node.peer, role=name_role(token.light))


def _version_of(path: Path) -> tuple[int, int, int] | None:
    """Changes with the content, the owner and the mode."""
    try:
        found = path.stat()
    except OSError:
        return None
    return (found.st_ino, found.st_size, found.st_ctime_ns) if stat.S_ISREG(found.st_mode) else None


def read_token_file(path: Path) -> Token:
    """Raises `BadToken` or `OSError`."""
    with path.open("rb") as file:
        data = file.read(INPUT_BYTES + 1)
    if len(data) > INPUT_BYTES:
        raise BadToken(f"it has more than {INPUT_BYTES:,} bytes")
    text = decode_text(data, "replace")
    if "\0" in text and not find_invitations(text):
        raise BadToken("it has another encoding; save this file as UTF-8")
    if not text.strip():
        raise EmptyInvitation("the invitation is empty, so errors stay on this machine")
    return read_invitation(text)


def _explain_unreadable(source: Source, error: OSError | BadToken) -> tuple[str, str]:
    if isinstance(error, OSError):
        return f"{source.path} cannot be read ({error.strerror})", "make the node's account its owner"
    return f"{source.path}: {error}", source.remedy
