"""Real clusters in one process, with stores on disk, libp2p on loopback, and one fleet."""

import secrets
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import trio
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from aggregator.base.reason import Reason
from aggregator.cluster.invitation import make_key
from aggregator.cluster.membership import (
    FLEET_KEY,
    Invitation,
    invite,
    request_admission,
    sign_ban,
    vouch,
)
from aggregator.state import Decision
from node.clock import SystemClock
from node.cluster.fleet_file import FleetFile, save
from node.cluster.network import Network, NetworkSettings
from node.cluster.service import Cluster, Membership
from node.config import load
from node.config.live import LiveSettings
from node.context import Context
from node.identity import load_or_make
from node.store import Store, open_store
from node.store.counts import CountStore, open_counts
from node.store.state import StateStore, open_state

LENGTH = 900
LOOKBACK = 86_400.0


class Founders:
    """The keys of a fleet: its own key (`seed`: the private half), one invitation, and the network key.

    `lasts`: seconds until the invitation expires. `length`: of a window, in seconds.
    """

    def __init__(
        self, uses: int = 100, *, lasts: float = 3600.0, length: int = LENGTH, seed: bytes = b""
    ) -> None:
        self.length = length
        self.fleet_key = Ed25519PrivateKey.from_private_bytes(seed or secrets.token_bytes(32))
        self.invitation_key = Ed25519PrivateKey.generate()
        self.fleet = self.fleet_key.public_key().public_bytes_raw()
        public = self.invitation_key.public_key().public_bytes_raw()
        expires = SystemClock().now() + lasts
        self.invitation: Invitation = invite(self.fleet, public, expires, uses, self.fleet_key.sign)
        self.network_key = make_key(1, 0.0, secrets.token_bytes(32), self._sign)

    def _sign(self, message: bytes) -> bytes:
        return self.fleet_key.sign(message)

    def ban(self, decision: Decision) -> Decision:
        """A ban, which needs the fleet's key."""
        return sign_ban(decision, self.fleet, self._sign)

    def file(self, peer: str, *, asking: bool = False) -> FleetFile:
        """The fleet file of a member, or of a node with only an invitation (`asking`)."""
        member = request_admission(peer, self.invitation, self.invitation_key.sign)
        if not asking:
            member = vouch(member, FLEET_KEY, SystemClock().now(), self._sign)
        return FleetFile(
            name="test",
            id=self.fleet,
            network_keys=[self.network_key],
            marker=b"m" * 16,
            length=self.length,
            member=member,
        )


class NotEligible:
    """The eligibility of a node that cannot file."""

    def candidates(self) -> list[str]:
        return []

    def trouble(self) -> dict[str, str]:
        return {}

    def why_no_candidate(self, repository: str) -> Reason | None:
        return Reason.FILING_OFF


@dataclass
class MeshNode:
    """The running cluster services of one node."""

    mesh: Cluster
    counting: CountStore
    state: StateStore
    store: Store
    nursery: trio.Nursery

    @property
    def address(self) -> str:
        return self.mesh.network.addresses[0]


@asynccontextmanager
async def node(
    founders: Founders,
    directory: Path,
    *seeds: str,
    psk: str = "",
    without_key: bool = False,
    asking: bool = False,
) -> AsyncGenerator[MeshNode]:
    """Run a node in `directory` that knows `seeds`. The directory stays afterwards."""
    clock = SystemClock()
    await trio.Path(directory).mkdir(exist_ok=True)
    async with AsyncExitStack() as stack:
        store = await stack.enter_async_context(open_store(directory))
        identity = load_or_make(directory / "key")
        counting = await open_counts(store, identity.peer, founders.length, LOOKBACK, clock)
        state = await open_state(store, identity.peer, clock)
        key = "" if without_key else psk or founders.network_key.psk
        settings = NetworkSettings(psk=key, listen=("/ip4/127.0.0.1/tcp/0",), seeds=seeds)
        file = founders.file(identity.peer, asking=asking)
        save(directory, file)
        variables = {"HOME": str(directory)}
        context = Context(LiveSettings(load(None, variables), variables), store, clock, identity.peer)
        membership = Membership(directory, identity, file)
        network = Network(settings, identity.private_bytes(), directory / "addresses.json")
        mesh = Cluster(context, membership, network, counting, state, NotEligible())
        counting.on_pages(mesh.gossip.add_pages)
        counting.on_samples(mesh.samples.add)
        state.on_commit(mesh.gossip.add_state)
        nursery = await stack.enter_async_context(trio.open_nursery())
        await nursery.start(mesh.run)
        yield MeshNode(mesh, counting, state, store, nursery)
        nursery.cancel_scope.cancel()
