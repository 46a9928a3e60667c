"""The pages of a ledger: those that changed since the last save are in memory, and all others in the archive."""

from collections.abc import Collection, Iterator

from aggregator.counts.archive import CountArchive, PageRank
from aggregator.counts.page import BadPage, Content, Page, PageKey, read_body
from aggregator.counts.sums import machine_id
from aggregator.counts.tally import Tally


class PageCache:
    def __init__(self, archive: CountArchive) -> None:
        self.unreadable = 0  # how often a stored body could not be read
        self._archive = archive
        self._held: dict[int, dict[PageKey, Content | None]] = {}  # by window; None: it does not exist
        self._peers: dict[int, str] = {}  # by machine id

    def __len__(self) -> int:
        return sum(map(len, self._held.values()))

    def clear(self) -> None:
        self._held, self._peers = {}, {}

    def hold(self, key: PageKey) -> Content | None:
        """The present version. It stays the answer until `put`, whatever is written to the archive meanwhile."""
        content = self._held.setdefault(key.window, {})[key] = self.content(key)
        return content

    def put(self, key: PageKey, content: Content | None) -> None:
        self._held.setdefault(key.window, {})[key] = content
        self._peers[machine_id(key.origin.peer)] = key.origin.peer

    def forget(self, window: int) -> None:
        self._held.pop(window, None)

    def page(self, key: PageKey) -> Page | None:
        held = self._held.get(key.window, {})
        if key not in held:
            return self._archive.page(key)
        return content[0] if (content := held[key]) else None

    def content(self, key: PageKey) -> Content | None:
        held = self._held.get(key.window, {})
        if key in held:
            return held[key]
        page = self._archive.page(key)
        return (page, self._read(page)) if page else None

    def windows(self) -> list[int]:
        return sorted({*self._held, *self._archive.windows()})

    def contents(self, window: int, signature: str = "") -> Iterator[Content]:
        """The pages of a window, or at least those that have this error."""
        held = self._held.get(window, {})
        for page in self._archive.pages(window, signature):
            if page.key not in held:
                yield page, self._read(page)
        yield from filter(None, list(held.values()))

    def ranks(self, window: int) -> dict[PageKey, PageRank]:
        """The versions of the signed pages of a window."""
        ranks = self._archive.ranks(window)
        for key, content in self._held.get(window, {}).items():
            ranks.pop(key, None)
            if content and content[0].signature:
                ranks[key] = content[0].rank()
        return ranks

    def rank(self, key: PageKey) -> PageRank | None:
        """The version of one signed page."""
        if key not in self._held.get(key.window, ()):
            return self._archive.rank(key)
        page = self.page(key)
        return page.rank() if page and page.signature else None

    def keys_of(self, peer: str) -> list[PageKey]:
        keys = {key for key in self._archive.keys_of(peer) if key not in self._held.get(key.window, ())}
        return sorted(keys.union(key for key in self._held_keys() if key.origin.peer == peer))

    def origins(self, since: int) -> set[str]:
        held = (key.origin.peer for key in self._held_keys() if key.window >= since)
        return self._archive.origins(since).union(held)

    def peers(self, machines: Collection[int]) -> dict[int, str]:
        """The peer ids of these machine ids."""
        found = {each: self._peers[each] for each in machines if each in self._peers}
        rest = [each for each in machines if each not in found]
        return found | self._archive.peers(rest) if rest else found

    def peers_ending(self, end: str) -> set[str]:
        held = (peer for peer in self._peers.values() if peer.endswith(end))
        return self._archive.peers_ending(end).union(held)

    def _held_keys(self) -> Iterator[PageKey]:
        return (key for held in self._held.values() for key, content in held.items() if content)

    def _read(self, page: Page) -> list[Tally]:
        try:
            return read_body(page.body)
        except BadPage:
            self.unreadable += 1
            return []
