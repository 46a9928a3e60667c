"""Rules say who hears of which errors. Each one is a decision, so it holds in the whole fleet.

A rule matches occurrences, and not errors: one error may have to page somebody in production, and nobody in staging.
All matching rules apply, in no order. So two operators who add rules at once cannot undo each other.
"""

import re
from collections.abc import Iterable, Iterator
from functools import lru_cache
from hashlib import blake2b
from typing import Annotated, NamedTuple
from unicodedata import normalize

import msgspec

from aggregator import limits
from aggregator.counts.facets import Facet
from aggregator.state.entries import Decision

PREFIX = "r1-"
RULES = 200  # of a fleet
CONDITION_CHARS = 200
NAME_CHARS = 50
NAMES = 10  # chats, labels or assignees of one rule
REMEMBERED = 20_000  # facets whose rules are known
DEFAULT_CHAT = ""  # stands for `notify.chat`

_LABEL = re.compile(r"(?<=failed: )(?:FAILED|FAIL:?|ERROR:|[Ee]rror:|E|>|●) ")
_MASKS = {
    "<path>": re.compile(r"[\w.\-]*(?:/|\.[a-z])[\w./\-]*"),
    "<n>": re.compile(r"\d+(?:\.\d+)*"),
}

Condition = Annotated[str, msgspec.Meta(max_length=CONDITION_CHARS)]  # empty: any
Name = Annotated[str, msgspec.Meta(min_length=1, max_length=NAME_CHARS)]
Names = Annotated[tuple[Name, ...], msgspec.Meta(max_length=NAMES)]


class Rule(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """Four conditions, then the effects. A further condition needs a new kind, because this release would ignore it."""

    service: Condition = ""
    environment: Condition = ""
    severity: Condition = ""
    title: Condition = ""
    no_issue: bool = False
    no_chat: bool = False
    chats: Names = ()  # lower case
    labels: Names = ()
    assignees: Names = ()
    threshold: Annotated[int, msgspec.Meta(ge=0, lt=2**40)] = 0  # 0: that of the settings
    at: Annotated[int, msgspec.Meta(ge=0, lt=2**37)] = 0  # Unix seconds: when it was added

    @property
    def name(self) -> str:
        """The subject of its decision. A rule that is added twice exists once."""
        conditions = [
            each.casefold() for each in (self.service, self.environment, self.severity, self.title)
        ]
        lists = [sorted(map(str.casefold, each)) for each in (self.chats, self.labels, self.assignees)]
        parts = msgspec.msgpack.encode((conditions, self.no_issue, self.no_chat, lists, self.threshold))
        return PREFIX + blake2b(parts, digest_size=4).hexdigest()

    def as_value(self) -> object:
        return msgspec.msgpack.decode(msgspec.msgpack.encode(self))

    def matches(self, facet: Facet) -> bool:
        return (
            _fits(self.service, facet.service)
            and (
                _fits(self.environment, facet.environment) if facet.environment else not self.environment
            )
            and _fits(self.severity, limits.SEVERITIES[facet.severity])
            and (_fits(self.title, facet.title) or _fits_masked(self.title, facet))
        )

    def tells_apart(self, service: str, title: str, other: str) -> bool:
        """Whether it may match an error of this service under its `title`, but not under the `other` one."""
        return _fits(self.service, service) and _fits(self.title, title) and not _fits(self.title, other)


class Additions(NamedTuple):
    """The names that rules add to a new issue. Nobody has checked them for consent yet."""

    labels: tuple[str, ...] = ()
    assignees: tuple[str, ...] = ()


class Rules:
    """The rules that are in force, the oldest first."""

    def __init__(self, rules: Iterable[Rule] = ()) -> None:
        self.all = ordered = tuple(sorted(rules, key=lambda each: (each.at, each.name)))
        self.may_exclude = any(each.no_issue for each in ordered)
        self.thresholds = [each.threshold for each in ordered if each.threshold]

        @lru_cache(REMEMBERED)
        def match(facet: Facet) -> tuple[Rule, ...]:
            return tuple(each for each in ordered if each.matches(facet))

        self._match = match

    def matching(self, facets: Iterable[Facet]) -> list[Rule]:
        found = {rule for facet in facets for rule in self._match(facet)}
        return [each for each in self.all if each in found]

    def excludes(self, facet: Facet) -> bool:
        """Whether these occurrences make nothing due, and reopen nothing."""
        return any(each.no_issue for each in self._match(facet))

    def threshold(self, facet: Facet) -> int:
        """0: that of the settings."""
        return min((each.threshold for each in self._match(facet) if each.threshold), default=0)

    def overrides(self, facet: Facet) -> bool:
        """Whether a rule takes the place of the thresholds in the settings."""
        return any(each.no_issue or each.threshold for each in self._match(facet))

    def chats(self, facets: Iterable[Facet]) -> set[str]:
        """The chats that hear of these occurrences. `DEFAULT_CHAT` hears of those for which no rule decides."""
        chats: set[str] = set()
        for rules in map(self._match, facets):
            if not any(each.no_chat for each in rules):
                chats.update([name for each in rules for name in each.chats] or [DEFAULT_CHAT])
        return chats

    def additions(self, facets: Iterable[Facet]) -> Additions:
        rules = self.matching(facets)
        return Additions(
            _distinct(name for each in rules for name in each.labels),
            _distinct(name for each in rules for name in each.assignees),
        )


def index_rules(decisions: Iterator[Decision]) -> Rules:
    return Rules(msgspec.convert(each.value, Rule) for each in decisions if each.value)


def _fits(condition: str, text: str) -> bool:
    """Only `*` is special, because titles are full of `[` and `?`."""
    if not condition:
        return True
    text, (start, *parts) = _fold(text), _fold(condition).split("*")
    if not parts or not text.startswith(start):
        return text == start
    position = len(start)
    for part in parts[:-1]:
        if (found := text.find(part, position)) < 0:
            return False
        position = found + len(part)
    return text.endswith(parts[-1], position)


def _fits_masked(condition: str, facet: Facet) -> bool:
    """Earlier releases masked the titles of CI errors, and kept labels. Rules for such titles still apply."""
    if not facet.service.startswith("ci/"):
        return False
    condition, title = _LABEL.sub("", condition), facet.title
    for placeholder, values in _MASKS.items():
        if placeholder in condition:
            condition, title = values.sub(placeholder, condition), values.sub(placeholder, title)
    return _fits(condition, title)


def _fold(text: str) -> str:
    """A title has full-width forms of characters such as `@`, but people see and type the plain ones."""
    return normalize("NFKC", text).casefold()


def _distinct(names: Iterable[str]) -> tuple[str, ...]:
    """GitHub ignores the letter case of labels and logins."""
    return tuple({name.casefold(): name for name in names}.values())
