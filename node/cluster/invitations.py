"""Records in the shared state how reusable invitations are used, and finds those that need a successor."""

from collections.abc import Sequence
from contextlib import suppress

import trio

from aggregator.cluster.membership import UNLIMITED, Member, find_members
from aggregator.cluster.replica import Replica
from aggregator.state import Decision, kinds
from aggregator.state.invitations import LATEST, InvitationUse, find_expiring, merge_uses
from node.store import Store, StoreError
from node.store.archive import find_first_and_last_invited
from node.store.state import Facts, StateStore

GAP = 1.0  # seconds between two writes


class InvitationWatch:
    def __init__(self, store: Store, state: StateStore, replica: Replica) -> None:
        self._store, self._state, self._replica = store, state, replica
        # all by the id of the invitation
        self._uses = dict(state.shared.items(kinds.INVITATION))
        self._limited: dict[str, Member] = {}  # any member of one that can be used up
        self._unpublished = set[str]()
        self._wake = trio.Event()
        state.on_commit(self._on_commit)

    def find_expiring(self, now: float) -> dict[str, InvitationUse]:
        """By id. One that is banned or used up has ended on purpose."""
        bans = self._replica.roster.bans
        uses = {name: use for name, use in self._uses.items() if name not in bans}
        expiring = find_expiring(uses, now)
        return {name: use for name, use in expiring.items() if not self._is_used_up(name)}

    def on_member(self, member: Member, *, light: bool = False) -> None:
        """Its membership must be genuine."""
        invitation, name = member.invitation, member.invitation.key.hex()
        if invitation.uses == 1:
            return
        if invitation.uses < UNLIMITED:
            self._limited[name] = member
        expires, joined = int(min(invitation.expires, LATEST)), int(min(member.joined, LATEST))
        self._learn(name, InvitationUse(light, expires, joined))

    async def run(self) -> None:
        with suppress(StoreError):  # `status` shows it
            peers = await self._store.read(find_first_and_last_invited)
            for member in filter(None, map(self._replica.roster.member, peers)):
                self.on_member(member)  # it may have joined under an earlier release
        while True:
            if not self._unpublished:
                self._wake = trio.Event()
                await self._wake.wait()
            await self.publish()
            await trio.sleep(GAP)

    async def publish(self) -> None:
        with suppress(StoreError):  # `run` tries again
            for name in sorted(self._unpublished):
                while self._is_news(name):
                    await self._state.decide(*kinds.INVITATION.change(name, value=self._uses[name]))
                self._unpublished.discard(name)

    def _on_commit(self, _facts: Facts, decisions: Sequence[Decision]) -> None:
        # If two nodes write at once, the decision that wins may know less. Then the other node writes again.
        for name in (each.subject for each in decisions if each.kind == kinds.INVITATION.name):
            if use := self._state.shared.read(kinds.INVITATION, name):
                self._learn(name, use)
        for member in find_members(decisions):
            self.on_member(member)

    def _learn(self, name: str, use: InvitationUse) -> None:
        self._uses[name] = merge_uses(self._uses.get(name), use)
        if self._is_news(name):
            self._unpublished.add(name)
            self._wake.set()

    def _is_news(self, name: str) -> bool:
        stored = self._state.shared.read(kinds.INVITATION, name)
        return merge_uses(stored, self._uses[name]) != stored

    def _is_used_up(self, name: str) -> bool:
        return name in self._limited and self._replica.roster.is_used_up(self._limited[name].invitation)
