"""The answer of `pulls analyze`. It stands apart from `report.py`, because every command imports it."""

import msgspec


class CauseRow(msgspec.Struct, frozen=True):
    month: str  # 2026-03, in UTC
    cause: str
    errors: int
    occurrences: int  # as far as they have not expired


class FixerRow(msgspec.Struct, frozen=True):
    fixer: str
    proposed: int
    green: int
    merged: int
    came_back: int
    seconds_to_fix: float | None  # the median, from the first occurrence to the merge


class FixReport(msgspec.Struct, frozen=True):
    causes: list[CauseRow]
    fixers: list[FixerRow]
