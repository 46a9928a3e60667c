"""The patterns that ingest applies to new errors."""

from aggregator.grouping.patterns.book import PatternBook
from aggregator.grouping.patterns.statement import Statement
from aggregator.state.patterns import Pattern


class Naming:
    """Applies the patterns that it is given, as a light node does. A full node's subclass also learns."""

    def __init__(self) -> None:
        self.book = PatternBook()  # with each new one, ingest names its known errors again

    def use(self, book: PatternBook) -> None:
        if (book.patterns, book.apart, book.rules) != (
            self.book.patterns,
            self.book.apart,
            self.book.rules,
        ):
            self.book = book

    def find(self, statement: Statement) -> Pattern | None:
        """The pattern under whose name this error is counted."""
        return (
            None if statement.is_fixed or self.book.keeps_name(statement) else self.book.find(statement)
        )

    async def save(self) -> None:
        """Called before the records are counted and acknowledged. Raises `StoreError`."""
