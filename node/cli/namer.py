"""Names errors for `follow --dry-run` as a new node would, with the patterns that it would learn from them."""

import msgspec

from aggregator.base.steps import finish
from aggregator.grouping.patterns.book import PatternBook
from aggregator.grouping.patterns.index import StatementIndex
from aggregator.grouping.patterns.learning import has_room, learn
from aggregator.grouping.patterns.statement import read_statement
from aggregator.records.record import decode


class Namer:
    def __init__(self) -> None:
        self._index, self._book = StatementIndex(), PatternBook()

    def name(self, service: str, type: str, message: str, stack: str) -> tuple[str, str, list[str]]:
        """The error's name and title, and the earlier names that a new pattern has joined to it."""
        fields = {"type": type, "message": message, "stack_trace": stack}
        valid = {key: text.encode(errors="replace").decode() for key, text in fields.items()}
        signed, statement = finish(read_statement(decode(msgspec.msgpack.encode(valid)), service))
        if pattern := self._book.find(statement):
            return pattern.name, pattern.title, []
        self._index.add(statement)
        learned = learn(statement, self._index, lambda each: not self._book.find(each), 0)
        if not learned or statement not in learned[1] or not has_room(self._book, service):
            return signed.name, signed.title, []
        pattern, members = learned
        self._book = PatternBook([*self._book.patterns, pattern])
        return pattern.name, pattern.title, [each.signature for each in members]
