"""The fleet as one node sees it: `peers`, `leader`, `ban` and `rotate-key` over a real control socket."""

from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NamedTuple
from unittest.mock import AsyncMock

import trio

from aggregator.base.reason import Reason
from aggregator.base.text import rfc3339
from aggregator.cluster.invitation import NetworkKey, make_key
from aggregator.cluster.membership import Member, sign_ban
from aggregator.cluster.messages import Presence
from aggregator.cluster.presence import FirstSync
from aggregator.issues.creating.election import ranked
from node.api.fleet.machines import MemberList
from node.api.schemas.fleet import PeerRow
from node.cli.fleet.bans import ban, rotate_key
from node.cli.fleet.status import leader, machines
from node.cluster.attendance import Attendance
from node.cluster.service import Election
from node.identity import IdentityError
from node.store.state import Seal
from tests.integration.api.test_control import serving
from tests.integration.command_line import CommandLine
from tests.integration.run_cli import Ran
from tests.integration.view import FakeView, some_view
from tests.unit.people import FLEET, GUEST, NOW, invitation, key, member, replica

SHOP = "acme/shop"
ELAPSED = 1_000.0
NAMES = ("alice", "bob", "carol", "dave", "erin", "frank")
PEERS = {name: key(name).peer for name in NAMES}


class FixedClock:
    time = NOW

    def now(self) -> float:
        return self.time

    def elapsed(self) -> float:
        return ELAPSED


class Link(NamedTuple):
    peer_id: str
    address: str = "/ip4/192.0.2.9/tcp/4001"
    direction: str = "out"


def some_member(name: str) -> Member:
    return member(name, by=invitation(uses=9))


@dataclass
class Situation:
    """A fleet as alice sees it. She can file for the shop unless `trouble` is set."""

    links: list[Link] = field(default_factory=list[Link])
    compared: dict[str, float] = field(default_factory=dict[str, float])
    trouble: dict[str, str] = field(default_factory=dict[str, str])
    fleet_key: bool = True
    rotated: list[bool] = field(default_factory=list[bool])  # whether the next key is used at once

    def __post_init__(self) -> None:
        self.clock = FixedClock()
        self.replica = replica("alice", *map(some_member, NAMES))

    def hear(self, name: str, ago: float = 1.0, **says: object) -> None:
        fields: dict[str, object] = {
            "at": NOW,
            "version": "1.2",
            "synced": True,
            "candidate": [SHOP],
        } | says
        presence = Presence(incarnation="r", **fields)  # pyright: ignore[reportArgumentType]  # the test's own values
        self.replica.peers.receive(PEERS[name], presence, ELAPSED - ago)

    # The eligibility of alice.

    def candidates(self) -> list[str]:
        return [] if self.trouble else [SHOP]

    def why_no_candidate(self, repository: str) -> Reason | None:
        return Reason.NO_ROUTE if self.trouble or repository.lower() != SHOP else None

    @property
    def members(self) -> MemberList:
        return MemberList(self.cluster, self.clock)

    @property
    def cluster(self) -> Any:
        eligibility: Any = SimpleNamespace(
            candidates=self.candidates,
            why_no_candidate=self.why_no_candidate,
            trouble=lambda: self.trouble,
        )
        network: Any = SimpleNamespace(peers=lambda: self.links, addresses=[], others=[])
        sync: Any = SimpleNamespace(compared=self.compared)
        rotation: Any = SimpleNamespace(rotate=self.rotate, make_seal=self.make_seal)
        context: Any = SimpleNamespace(
            clock=FixedClock(), store=SimpleNamespace(trouble=None), settings=None
        )
        first_sync = FirstSync(ELAPSED)
        first_sync.on_complete(ELAPSED, ELAPSED)
        election = Election(self.replica, first_sync, context, eligibility)
        return SimpleNamespace(
            replica=self.replica,
            network=network,
            sync=sync,
            election=election,
            neighbours=lambda: [link.peer_id for link in self.links],
            rotation=rotation,
            make_presence=lambda: Presence(incarnation="r", at=NOW, version="1.2"),
            direct=SimpleNamespace(ask=AsyncMock(side_effect=OSError)),
            attendance=Attendance(context, self.replica, network, None),
        )

    async def make_seal(self) -> Seal:
        if not self.fleet_key:
            raise IdentityError("fleet.key: is not here")
        return lambda decision: sign_ban(decision, FLEET.public, FLEET.sign)

    async def rotate(self, at_once: bool, former=()) -> tuple[NetworkKey, list[str]]:
        self.rotated.append(at_once)
        return make_key(2, NOW, bytes(32), FLEET.sign), [PEERS["bob"]]

    def row(self, name: str) -> PeerRow:
        return next(row for row in self.members.peers() if row.peer == PEERS[name])


def test_a_neighbour_is_shown_with_its_link_its_lag_and_its_invitation() -> None:
    there = Situation([Link(PEERS["bob"])], {PEERS["bob"]: ELAPSED - 3})
    there.hear("bob", candidate=[])
    row = there.row("bob")
    assert (row.state, row.link, row.address, row.lag) == ("here", "out", "/ip4/192.0.2.9/tcp/4001", 3.0)
    assert (row.version, row.settled, row.reason) == ("1.2", True, "")
    assert row.invitation == GUEST.public.hex()
    assert row.joined == rfc3339(NOW)


def test_nodes_are_present_away_left_or_unknown() -> None:
    there = Situation()
    there.hear("bob", leaving=True)
    there.hear("carol", ago=600)
    assert [there.row(name).state for name in ("alice", "bob", "carol", "dave")] == [
        "self",
        "left",
        "away",
        "unknown",
    ]
    assert there.row("dave").last_seen == ""
    assert there.row("carol").lag is None


def test_this_node_is_listed_first_then_present_ones() -> None:
    there = Situation([Link(PEERS["dave"])])
    there.hear("dave")
    there.hear("bob", ago=600)
    assert [row.peer for row in there.members.peers()][:2] == [PEERS["alice"], PEERS["dave"]]


def test_a_connected_stranger_is_shown_as_one() -> None:
    there = Situation([Link(key("mallory").peer)])
    row = next(row for row in there.members.peers() if row.peer == key("mallory").peer)
    assert (row.reason, row.invitation, row.state) == ("NOT_A_MEMBER", "", "unknown")


def test_the_leader_is_first_in_rank() -> None:
    there = Situation()
    for name in NAMES[1:]:
        there.hear(name)
    (found,) = there.members.leading()
    order = ranked(SHOP, PEERS.values())
    assert found.leader == order[0]
    assert [(r.peer, r.rank, r.reason) for r in found.runners] == [
        (peer, rank, "") for rank, peer in enumerate(order)
    ]
    assert found.reason == ""


def test_list_contains_the_reason_why_a_node_is_no_candidate() -> None:
    there = Situation(trouble={SHOP: "NO_TOKEN"})
    there.hear("bob", synced=False)
    there.hear("carol", candidate=[], refused={"Acme/Shop": "FORBIDDEN"})
    there.hear("dave", ago=600)
    there.hear("erin", candidate=[])
    there.hear("frank", leaving=True)
    (found,) = there.members.leading()
    assert (found.leader, found.reason) == ("", "NO_TOKEN")
    assert {r.peer: r.reason for r in found.runners} == {
        PEERS["alice"]: "NO_TOKEN",
        PEERS["bob"]: "NOT_SYNCED",
        PEERS["carol"]: "FORBIDDEN",
        PEERS["dave"]: "away",
        PEERS["erin"]: "FILING_OFF",
        PEERS["frank"]: "left",
    }


def test_case_of_a_repository_name_does_not_matter() -> None:
    there = Situation()
    there.hear("bob", candidate=["ACME/Shop"])
    assert len(there.members.leading()) == 1


@asynccontextmanager
async def node(tmp_path: Path, there: Situation | None) -> AsyncGenerator[tuple[CommandLine, FakeView]]:
    """Run a control socket for this fleet."""
    view, desk = some_view(tmp_path), CommandLine(tmp_path)
    if there:
        view.services.state.shared = there.replica.state
        view.services = replace(
            view.services,
            known=view.known._replace(shared=there.replica.state),
            cluster=there.cluster,
            context=view.services.context._replace(peer=PEERS["alice"], clock=there.clock),
        )
    async with serving(view, desk.socket):
        yield desk, view


async def ask(desk: CommandLine, verb: Callable[..., Any], as_json: bool = False, **given: Any) -> Ran:
    return await trio.to_thread.run_sync(lambda: desk.do(verb, as_json=as_json, **given))


async def test_peers_and_leader_answer_over_the_control_socket(tmp_path: Path) -> None:
    there = Situation([Link(PEERS["bob"])])
    there.hear("bob", refused={"acme/other": "FORBIDDEN"})
    async with node(tmp_path, there) as (desk, _):
        listed = (await ask(desk, machines, as_json=True)).json
        shown = (await ask(desk, machines)).out
        led = (await ask(desk, leader, as_json=True)).json
        explained = (await ask(desk, leader)).out
    assert [row["state"] for row in listed][:2] == ["self", "here"]
    assert "this machine" in shown
    assert "online" in shown
    assert {each["repository"] for each in led} == {SHOP, "acme/other"}
    assert "GitHub denies the token access" in explained
    assert "no machine creates the issues" in explained


async def test_ban_accepts_the_end_of_a_peer_id_or_the_beginning_of_an_invitation(
    tmp_path: Path,
) -> None:
    there, bob = Situation(), PEERS["bob"]
    second = member("bob", NOW + 1, invitation(guest=key("second")), key("second"))
    there.replica.roster.add(second)
    async with node(tmp_path, there) as (desk, view):
        banned = (await ask(desk, ban, as_json=True, name=bob[-8:])).json
        assert (banned["subject"], banned["members"]) == (bob, [bob])
        assert there.replica.why_not(bob) is Reason.BANNED
        lifted = (await ask(desk, ban, as_json=True, name=bob, lift=True)).json
        assert lifted["since"] == ""
        assert there.replica.why_not(bob) is None
        by_key = (await ask(desk, ban, as_json=True, name=second.invitation.key.hex()[:10])).json
        assert (by_key["subject"], by_key["members"]) == (second.invitation.key.hex(), [bob])
        assert "rotate-key" in (await ask(desk, ban, name=bob)).out
    assert view.audit == ["ban", "unban", "ban", "ban"]


async def test_a_ban_starts_with_the_next_full_second(tmp_path: Path) -> None:
    there, bob = Situation(), PEERS["bob"]
    async with node(tmp_path, there) as (desk, _):
        there.clock.time = NOW + 0.6
        await ask(desk, ban, name=bob)
    assert there.replica.roster.counts_until(bob) == NOW + 1


async def test_ban_of_no_several_or_the_own_node_is_refused(tmp_path: Path) -> None:
    async with node(tmp_path, Situation()) as (desk, view):
        for wrong in ("12D3KooW", "zzzzzz", PEERS["bob"][-3:]):
            ran = await ask(desk, ban, name=wrong)
            assert (ran.code, "does not match exactly one machine" in ran.err) == (1, True), wrong
        for own in (PEERS["alice"], GUEST.public.hex()):
            assert "cannot ban itself" in (await ask(desk, ban, name=own)).err
    assert view.audit == []


async def test_without_the_fleet_key_a_node_neither_bans_nor_lifts_a_ban(tmp_path: Path) -> None:
    there = Situation(fleet_key=False)
    async with node(tmp_path, there) as (desk, view):
        for lift in (False, True):
            ran = await ask(desk, ban, name=PEERS["bob"], lift=lift)
            assert (ran.code, "fleet.key: is not here" in ran.err) == (1, True)
    assert (view.audit, there.replica.roster.bans) == ([], {})


async def test_a_new_network_key_is_made_and_the_members_without_it_are_listed(tmp_path: Path) -> None:
    there = Situation()
    async with node(tmp_path, there) as (desk, _):
        for now in (False, True):
            ran = await ask(desk, rotate_key, now=now)
            assert (PEERS["bob"] in ran.out, "before the switch" in ran.out) == (True, not now)
    assert there.rotated == [False, True]


async def test_node_without_a_fleet_is_its_own_leader(tmp_path: Path) -> None:
    async with node(tmp_path, None) as (desk, _):
        for ran in (await ask(desk, machines), await ask(desk, ban, name=PEERS["bob"])):
            assert (ran.code, "aggregator init" in ran.err) == (1, True)
        (led,) = (await ask(desk, leader, as_json=True)).json
    assert (led["repository"], led["leader"], led["runners"][0]["rank"]) == (SHOP, "alice", 0)


def test_machine_that_is_too_old_is_outdated_and_does_not_count_as_offline() -> None:
    situation = Situation()
    situation.hear("bob", ago=100.0)
    assert list(situation.cluster.attendance.offline()) == [PEERS["bob"]]
    situation.hear("bob", version="0.28.0")
    assert not situation.cluster.attendance.offline()
    row = next(row for row in situation.members.peers() if row.peer == PEERS["bob"])
    assert (row.version, row.outdated) == ("0.28.0", True)
    assert situation.cluster.election.why_not(SHOP) is None
