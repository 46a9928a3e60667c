"""Seeds that are a DNS name without a peer id. The machines behind a name change, and one of them may be this node.

The overlay dials only peers whose id it knows. So the node asks now and then which peer answers at each name, and
enters it into the address book. Like every peer, that one must prove its membership after the dial.
"""

from collections.abc import Awaitable, Callable

import structlog
import trio

from node.clock import wait_beat
from node.cluster import NetworkError
from node.cluster.network.addressbook import AddressBook
from node.cluster.network.failures import FOREIGN, ITSELF
from node.cluster.network.links import Links
from node.cluster.network.settings import NetworkSettings

log = structlog.get_logger("network")

FindNode = Callable[[str], Awaitable[tuple[str, str]]]  # address and peer id of a node behind a name


class NamedSeed:
    def __init__(self, name: str, settings: NetworkSettings, book: AddressBook, links: Links) -> None:
        self.name = name
        self.rejections = 0  # looks in a row that something answered, but not with our network key
        self._settings, self._book, self._links = settings, book, links
        self._peer = self._reason = ""  # the last look found this peer, or failed for this reason
        self._pause = settings.redial_first

    @property
    def is_unanswered(self) -> bool:
        return not self._peer and ITSELF not in self._reason

    def hurry(self) -> None:
        self._pause = self._settings.redial_first

    async def run(self, find_node: FindNode) -> None:
        """Until cancelled. The pause between two looks doubles, but stays short while the node lacks links."""
        while True:
            await self._look(find_node)
            looked = trio.current_time()
            while trio.current_time() - looked < self._current_pause():
                await wait_beat(self._settings.redial_first)
            self._pause = min(2 * self._pause, self._settings.shuffle_every)

    def _current_pause(self) -> float:
        linked = [link.peer_id for link in self._links.members()]
        if self._peer in linked or len(linked) >= self._settings.dials:
            return self._pause
        return min(self._pause, self._settings.redial_longest)

    async def _look(self, find_node: FindNode) -> None:
        try:
            address, self._peer = await find_node(self.name)
        except NetworkError as error:
            reason = str(error)
            tell = log.debug if reason == self._reason or ITSELF in reason else log.warning
            tell("cannot reach seed", seed=self.name, reason=reason)
            self._peer, self._reason = "", reason
        else:
            self._reason = ""
            self._book.set_named_seed(self.name, self._peer, address)
        self.rejections = self.rejections + 1 if FOREIGN in self._reason else 0
