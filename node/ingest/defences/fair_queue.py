"""The order in which the node reads from the sockets that are ready."""

from collections import OrderedDict
from collections.abc import Callable


class FairQueue[T]:
    """A queue in which accounts take turns, so an account with a thousand entries delays another account by one entry.

    The entries of one account stay in order. An entry that already waits is not added again.
    """

    def __init__(self) -> None:
        self._users: dict[int, OrderedDict[T, None]] = {}  # in the order of their next turns

    def __bool__(self) -> bool:
        return bool(self._users)

    def add(self, user: int, entry: T, *, first: bool = False) -> None:
        """`first`: before everything else of this account."""
        entries = self._users.setdefault(user, OrderedDict())
        entries[entry] = None
        if first:
            entries.move_to_end(entry, last=False)

    def postpone(self, is_chosen: Callable[[int], bool]) -> None:
        """Let all other accounts go before the chosen accounts."""
        for user in list(filter(is_chosen, self._users)):
            self._users[user] = self._users.pop(user)

    @property
    def next_user(self) -> int:
        """There must be one."""
        return next(iter(self._users))

    def take(self) -> T:
        """The next entry. There must be one."""
        user = self.next_user
        entries = self._users.pop(user)
        entry, _ = entries.popitem(last=False)
        if entries:
            self._users[user] = entries
        return entry
