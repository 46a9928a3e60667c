"""The declaration of a kind of decision. It gives the type checker the names in its subject, and its value."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, cast, is_typeddict

import msgspec

Change = tuple[str, str, Any]  # kind, subject and value of a decision


@dataclass(frozen=True)
class Subject[*Names]:
    """What a decision is about. In its text, spaces separate the names."""

    count: int | None  # of the names; None: any number
    join: Callable[[*Names], str]
    split: Callable[[str], tuple[*Names]]


class Declared[V, *Names]:
    """Read it with `SharedState.read` or `items`, and write it with `change`. `accepts` is a stricter check."""

    def __init__(
        self,
        name: str,
        subject: Subject[*Names],
        value: type[V],
        accepts: Callable[[Any], bool] | None = None,
    ) -> None:
        self.name, self.subject, self.accepts = name, subject, accepts or has_type(value)
        self.count = subject.count
        # A map is read as it is stored, because converting would drop the fields of later versions.
        self._type = None if is_typeddict(value) else value

    def parse(self, stored: object) -> V:
        """The value of a decision that is valid, and not withdrawn."""
        return msgspec.convert(stored, self._type) if self._type else cast("V", stored)

    def change(self, *names: *Names, value: V | None) -> Change:
        """None withdraws the decision."""
        return self.name, self.subject.join(*names), as_value(value)


def has_type(expected: Any) -> Callable[[Any], bool]:
    """A check for values of this type. A map may have further fields."""

    def accepts(value: Any) -> bool:
        try:
            msgspec.convert(value, expected)
        except msgspec.ValidationError:
            return False
        return True

    return accepts


def as_value(entry: object) -> Any:
    """The value of a decision, as other nodes decode it."""
    return msgspec.msgpack.decode(msgspec.msgpack.encode(entry))


def merge_subject(a: str, b: str) -> str:
    """The subject of the decision that two groups are one bug."""
    return " ".join(sorted((a, b)))


def issue_subject(group: str, repository: str) -> str:
    """The subject of a decision about the issue of a group in one repository."""
    return f"{group} {repository.lower()}"


def _split_two(subject: str) -> tuple[str, str]:
    first, _, second = subject.partition(" ")
    return first, second


def _split_pull(subject: str) -> tuple[int, str]:
    number, repository = _split_two(subject)
    return int(number) if number.isdecimal() else 0, repository


OF_FLEET = Subject[*tuple[()]](1, lambda: "fleet", lambda _: ())
OF_GROUP = OF_PEER = OF_NAME = Subject[str](1, str, lambda name: (name,))
OF_WORDS = Subject[str](None, str, lambda words: (words,))
OF_REPOSITORY = Subject[str](1, str.lower, lambda name: (name,))
OF_ISSUE = Subject[str, str](2, issue_subject, _split_two)  # group and repository
OF_PULL = Subject[int, str](
    2, lambda number, repository: issue_subject(str(number), repository), _split_pull
)
OF_TWO_GROUPS = Subject[str, str](2, merge_subject, _split_two)
OF_TWO_NAMES = Subject[str, str](2, "{} {}".format, _split_two)
