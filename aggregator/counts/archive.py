"""The questions that ledger and history ask about stored counts. The node answers them from its database."""

from collections.abc import Collection, Iterable

from aggregator.counts.day import Day, DayKey
from aggregator.counts.months import Month
from aggregator.counts.page import Page, PageKey
from aggregator.counts.sightings import Sighting
from aggregator.counts.sums import Shares, Sum
from aggregator.counts.tally import Total

PageRank = tuple[int, bytes]  # see `Page.rank`


class CountArchive:
    """This one is empty. With it, a ledger keeps everything in memory."""

    def windows(self) -> list[int]:
        """The windows that have pages."""
        return []

    def sample(self, total: Total) -> bytes | None:
        """The encoded record of one of the samples of these counts, if this node has any."""
        return None

    def page(self, key: PageKey) -> Page | None:
        return None

    def pages(self, window: int, signature: str = "") -> Iterable[Page]:
        """The pages of a window, or at least those that have this error."""
        return ()

    def ranks(self, window: int) -> dict[PageKey, PageRank]:
        """The versions of the signed pages of a window."""
        return {}

    def rank(self, key: PageKey) -> PageRank | None:
        """The version of one signed page."""
        return self.ranks(key.window).get(key)

    def keys_of(self, peer: str) -> list[PageKey]:
        return []

    def count_pages(self) -> int:
        return 0

    def origins(self, since: int) -> set[str]:
        """The peer ids that wrote a page from this window on."""
        return set()

    def peers(self, machines: Collection[int]) -> dict[int, str]:
        """The peer ids of these machine ids."""
        return {}

    def peers_ending(self, end: str) -> set[str]:
        return set()

    def sums(
        self, signature: str, windows: Collection[int], *, shares: bool
    ) -> list[tuple[Sum, Shares]]:
        """Without `shares`, they are empty."""
        return []

    def days(self, signature: str, *, machines: bool) -> list[Day]:
        return []

    def day(self, key: DayKey) -> Day | None:
        """One row, with its machines."""
        return None

    def months(self, names: Collection[str]) -> list[Month]:
        """The monthly counts of these signatures and groups."""
        return []

    def earliest(self, names: Collection[str]) -> list[tuple[str, float, str]]:
        """Each service in the `months` of these names, with its first time and the release at that time."""
        return []

    def find_groups(self, beginning: str) -> set[str]:
        """The groups with monthly counts whose name, or one of whose signatures, begins with this text."""
        return set()

    def has_months_before(self, moment: float) -> bool:
        return False

    def sightings(self, service: str | None) -> list[Sighting]:
        """The releases of one service, or of all services."""
        return []
