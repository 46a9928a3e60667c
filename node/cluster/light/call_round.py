"""Tries the addresses of the full nodes until one call succeeds, and notes how each has answered.

An attempt that loses the race may lead to a dead node, or merely to a distant one. So after a success, the other
attempts get a little time to show that their nodes answer.
"""

import math
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from functools import partial
from typing import Protocol

import structlog
import trio

from aggregator.cluster.invitation import NetworkKey
from aggregator.cluster.light.contacts import peer_in
from aggregator.cluster.light.runs import RunOutbox
from aggregator.cluster.light.schedule import CallResult
from aggregator.cluster.light.trouble import (
    NO_ADDRESS,
    CallTrouble,
    add_other_addresses,
    explain_silence,
)
from aggregator.cluster.messages import BadAnswer
from node.cluster import NetworkError
from node.cluster.light.conversation import Conversation, Declined
from node.cluster.light.credentials import Credentials
from node.cluster.light.received_erasures import ReceivedErasures
from node.cluster.light.received_patterns import ReceivedPatterns
from node.cluster.light.stagger import Attempt, Stagger
from node.cluster.light.waiting_check_ins import WaitingCheckIns
from node.context import Context
from node.store import StoreError
from node.store.delivery import SenderState
from node.store.occurrences import OccurrenceStore

log = structlog.get_logger("light")

CONNECT = 8.0  # seconds
ANSWER = 15.0
SILENCE = (
    3.0  # A node counts as not answering after so many seconds. Connecting takes three round trips.
)
LOOK = 0.1  # seconds between two looks at the attempts that lost the race


class OpenedCall(Protocol):
    @property
    def peer(self) -> str: ...

    async def ask(self, request: bytes, deadline: float, /) -> bytes: ...


# (address, psk, private key, timeout)
OpenCall = Callable[[str, str, bytes, float], AbstractAsyncContextManager[OpenedCall]]


@dataclass
class Route:
    """One address with one network key, and its last attempt."""

    address: str
    key: NetworkKey
    peer: str  # empty until a node answers at a DNS name
    is_open: bool = False  # the attempt runs
    is_connected: bool = False
    is_identified: bool = False  # A full member has answered.
    silent_since: float = math.inf  # on trio's clock, while it waits for the node
    result: CallResult | None = None

    @property
    def has_succeeded(self) -> bool:
        return self.result is not None and not self.result.has_failed

    @property
    def is_silent(self) -> bool:
        return trio.current_time() >= self.silent_since + SILENCE

    @property
    def is_awaited(self) -> bool:
        return self.is_open and self.silent_since < math.inf and not self.is_silent


class CallRound:
    """Use it once. `result` and `trouble` are also valid if `run` was cancelled."""

    def __init__(
        self,
        context: Context,
        credentials: Credentials,
        state: SenderState,
        patterns: ReceivedPatterns,
        open_call: OpenCall,
        check_ins: WaitingCheckIns | None = None,
    ) -> None:
        self.result = CallResult.UNREACHABLE
        self.trouble: CallTrouble | None = None
        self.repeat_pause = 0  # This is the value of the last receipt of a successful call.
        self.has_handed_over = False  # No occurrence is left, or the full node takes none.
        self._is_hurried = self._is_won = False
        self._context, self._credentials, self._state = context, credentials, state
        self._patterns, self._open_call, self._check_ins = patterns, open_call, check_ins
        self._erasures: ReceivedErasures | None = None
        self._occurrences: OccurrenceStore | None = None
        self._runs: RunOutbox | None = None
        self._stagger = Stagger()
        self._keys = state.contacts.order_keys(credentials.file.network_keys, context.clock.now())
        self._routes: list[Route] = []
        self._declining: set[str] = set()  # peers; one may have several addresses

    async def run(
        self,
        addresses: Sequence[str],
        erasures: ReceivedErasures | None = None,
        occurrences: OccurrenceStore | None = None,
        *,
        is_hurried: bool = False,
        runs: RunOutbox | None = None,
    ) -> None:
        """A hurried round does not wait for the attempts that lost the race."""
        self._erasures, self._occurrences, self._is_hurried = erasures, occurrences, is_hurried
        self._runs = runs
        self._routes = [
            Route(address, key, peer_in(address)) for key in self._keys for address in addresses
        ]
        try:
            await self._stagger.run(self._list_attempts)
        finally:
            self._note_contacts()
            is_interrupted = any(each.is_connected and not each.is_silent for each in self._routes)
            if self.result.has_failed and not self.trouble and not is_interrupted:
                self.trouble = (
                    self._explain_silence(f"{addresses[0]}: timed out") if addresses else NO_ADDRESS
                )

    def _explain_silence(self, reason: str) -> CallTrouble:
        return explain_silence(add_other_addresses(reason, (each.address for each in self._routes)))

    def _list_attempts(self) -> list[Attempt]:
        self._declining = {each.peer for each in self._routes if each.result is CallResult.REJECTED}
        return [partial(self._attempt, each) for each in self._routes if not each.is_open]

    def _is_taken(self, peer: str) -> bool:
        return peer in self._declining or any(
            each.peer == peer and each.is_connected for each in self._routes
        )

    async def _attempt(self, route: Route) -> bool:
        if self._is_won or self._is_taken(route.peer):
            return False
        address, private_key = route.address, self._credentials.identity.private_bytes()
        route.is_open, route.result, route.silent_since = True, None, trio.current_time()
        try:
            async with self._open_call(address, route.key.psk, private_key, CONNECT) as call:
                await self._converse(call, route)
        except Declined as declined:
            route.result = declined.result
            self._declining.add(route.peer)
            if self.result in (CallResult.UNREACHABLE, CallResult.REJECTED):
                self.result, self.trouble = declined.result, declined.trouble
        except (NetworkError, BadAnswer) as error:
            route.result, reason = CallResult.UNREACHABLE, str(error)
            log.debug("could not call a full node", address=address, reason=reason)
            if self.result.has_failed and not self.trouble:
                self.trouble = self._explain_silence(
                    f"{address}: {reason}" if isinstance(error, BadAnswer) else reason
                )
        except StoreError as error:
            self.trouble = CallTrouble("this machine's database cannot be read", str(error))
        route.is_open = route.is_connected = False
        if route.has_succeeded:
            self._is_won = True
            await self._wait_for_others(route.key)
        return route.has_succeeded

    async def _wait_for_others(self, key: NetworkKey) -> None:
        with trio.move_on_after(0 if self._is_hurried else SILENCE):
            while any(each.is_awaited for each in self._routes if each.key == key):  # noqa: ASYNC110
                await trio.sleep(LOOK)

    async def _converse(self, call: OpenedCall, route: Route) -> None:
        async def ask(request: bytes) -> bytes:
            route.silent_since = trio.current_time()
            answer = await call.ask(request, ANSWER)
            route.silent_since = math.inf
            self._stagger.on_progress()
            return answer

        route.peer, route.silent_since = call.peer, math.inf
        if self._is_taken(call.peer):
            return
        route.is_connected = True
        conversation = Conversation(
            self._context, self._credentials, self._state, self._patterns, call.peer, ask
        )
        await conversation.identify()
        route.is_identified = True
        await self._stagger.take_turn()
        if self._is_won:
            return
        self.result = route.result = await conversation.deliver(
            self._check_ins, self._erasures, self._runs
        )
        self.trouble, self.repeat_pause = conversation.trouble, conversation.repeat_pause
        if self._occurrences and self.result is CallResult.DONE:
            self.has_handed_over = await conversation.hand_over(self._occurrences)

    def _note_contacts(self) -> None:
        """Only the right key tells something about an address."""
        contacts, now = self._state.contacts, self._context.clock.now()
        answered = [each for each in self._routes if each.result not in (None, CallResult.UNREACHABLE)]
        key = answered[0].key if answered else self._keys[0]
        for each in self._routes:
            has_only_lost = each.is_identified and not each.result and each.silent_since == math.inf
            if each.has_succeeded or has_only_lost:
                contacts.on_answer(each.address, each.peer, each.key)
            elif each.key == key and (each.result or each.is_silent):
                contacts.on_failure(each.address, now, has_answered=each in answered)
