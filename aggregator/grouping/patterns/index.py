"""The statements of the errors that a node has seen, and a quick search for those that differ in one word.

Such messages begin alike and end alike. So they are neighbours in a sorted list, and also in one that is sorted from
the end. That needs far less memory than a key for each word. Messages with free text only begin alike, so each
of them needs just one key.
"""

from bisect import bisect_left, insort
from collections import OrderedDict
from collections.abc import Callable, Container, Iterator

from aggregator.grouping.patterns.free_text import FLOOD, make_flood_key
from aggregator.grouping.patterns.statement import Scope, Statement
from aggregator.grouping.patterns.words import OPEN_END, generalise, match_whole

STATEMENTS = 20_000  # then the one that was seen longest ago is forgotten
COMPARED = 500  # neighbours in one search
LATEST = 2 * FLOOD  # This many statements are kept for each key of free text.
_LAST = "\U0010ffff"


class _Sorted:
    def __init__(self, key: Callable[[Statement], str]) -> None:
        self.statements: list[Statement] = []
        self._key = key

    def add(self, statement: Statement) -> None:
        insort(self.statements, statement, key=self._key)

    def remove(self, statement: Statement) -> None:
        del self.statements[self.statements.index(statement, self._place(self._key(statement)))]

    def near(self, statement: Statement) -> list[Statement]:
        start = max(0, self._place(self._key(statement)) - COMPARED // 2)
        return self.statements[start : start + COMPARED]

    def narrow(self, near: list[Statement], prefix: str) -> list[Statement]:
        """Those whose keys begin with `prefix`."""
        start = bisect_left(near, prefix, key=self._key)
        return near[start : bisect_left(near, prefix + _LAST, start, key=self._key)]

    def _place(self, key: str) -> int:
        return bisect_left(self.statements, key, key=self._key)


def _forwards(statement: Statement) -> str:
    return statement.message


def _backwards(statement: Statement) -> str:
    return statement.message[::-1]


def _hash_beginning(statement: Statement) -> int:
    return hash((statement.scope, make_flood_key(statement.message)))


class StatementIndex:
    def __init__(self) -> None:
        self._statements = OrderedDict[tuple[str, str], Statement]()  # by signature and service
        self._scopes: dict[Scope, tuple[_Sorted, _Sorted]] = {}
        self._beginnings: dict[int, list[Statement]] = {}

    def all(self) -> list[Statement]:
        return list(self._statements.values())

    def get(self, signature: str, service: str) -> Statement | None:
        return self._statements.get((signature, service))

    def add(self, statement: Statement) -> None:
        if known := self.get(statement.signature, statement.service):
            self.remove(known)
        elif len(self._statements) >= STATEMENTS:
            self.remove(next(iter(self._statements.values())))
        self._statements[statement.signature, statement.service] = statement
        if statement.is_learnable:
            for each in self._scopes.setdefault(
                statement.scope, (_Sorted(_forwards), _Sorted(_backwards))
            ):
                each.add(statement)
            latest = self._beginnings.setdefault(_hash_beginning(statement), [])
            latest.append(statement)
            del latest[:-LATEST]

    def remove(self, statement: Statement) -> None:
        del self._statements[statement.signature, statement.service]
        if statement.is_learnable:
            for each in self._scopes[statement.scope]:
                each.remove(statement)
            if not self.count(statement.scope):
                del self._scopes[statement.scope]
            key = _hash_beginning(statement)
            if latest := [each for each in self._beginnings.pop(key, ()) if each != statement]:
                self._beginnings[key] = latest

    def keep(self, signatures: Container[str]) -> None:
        """Forget all other errors."""
        for statement in self.all():
            if statement.signature not in signatures:
                self.remove(statement)

    def count(self, scope: Scope) -> int:
        return len(self._scopes[scope][0].statements) if scope in self._scopes else 0

    def find_same_beginning(self, statement: Statement) -> list[Statement]:
        """The `LATEST` statements of its scope that have its first words, the newest first."""
        return self._beginnings.get(_hash_beginning(statement), [])[::-1]

    def find_alike(self, statement: Statement, least: int) -> Iterator[tuple[str, dict[str, Statement]]]:
        """Each text that this statement shares with others, and its `least` or more statements by value."""
        forwards, backwards = self._scopes[statement.scope]
        after, before = forwards.near(statement), backwards.near(statement)
        for text in generalise(statement.message).values():
            start, end = (
                text.partition("*")[0],
                "" if text.endswith(OPEN_END) else text.rpartition("*")[2],
            )
            after = forwards.narrow(after, start)
            if len(after) < least:  # each further text begins with this start, too
                return
            near = min(after, backwards.narrow(before, end[::-1]), key=len)
            near = [
                each for each in near if each.message.endswith(end) and each.message.startswith(start)
            ]
            if len(near) >= least:
                alike = {value: each for each in near if (value := match_whole(text, each.message))}
                if len(alike) >= least:
                    yield text, alike
