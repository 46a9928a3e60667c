"""`aggregator follow --dry-run`: counts and prints the errors of a log, and sends nothing.

It asks no node, so it does not know the fleet's merges and patterns.
"""

import re
import shutil
import sys
import textwrap
from collections import Counter
from collections.abc import Callable, Hashable
from functools import lru_cache

from aggregator.base.width import display_width, wrap_lines
from aggregator.client.build import Builder
from aggregator.client.settings import Settings
from aggregator.output.finding import Finding
from aggregator.output.traces import find_last_trace
from aggregator.reporters.job import prepare_trace

ERRORS = 5_000  # further ones are counted together
NEWS = 20  # rows that are printed at one time while the log is open
TITLE_CHARS = 200
ROUGH = "The grouping is approximate, because the extra [light] is not installed."

# An error's name and title, and the names that it replaces.
Named = tuple[Hashable, str, list[str]]

_VALUE = re.compile(r"\b(?:0x|(?=[a-fA-F\-]{0,16}\d))[0-9a-fA-F\-]{6,64}\b|(?<![A-Za-z\d])\d++")


class DryRun:
    """Takes the place of `FoldingReporter`. `is_live`: the input may never end, so counts are shown as they grow."""

    def __init__(self, settings: Settings, is_live: bool) -> None:
        self._settings, self._is_live = settings, is_live
        self._builder = Builder(settings)
        self._namer = _load_namer()
        self._name = lru_cache(maxsize=128)(self._redact_and_name)
        # all by service and name
        self._counts = Counter[tuple[str, Hashable]]()
        self._shown = Counter[tuple[str, Hashable]]()
        self._titles: dict[tuple[str, Hashable], str] = {}

    def report(self, finding: Finding, service: str) -> None:
        trace, service = finding.trace, service or self._settings.service
        type, message = (
            (trace.raised.type, trace.raised.message) if trace else (finding.type, finding.message)
        )
        name, title, replaced = self._name(service, type, message, tuple(trace.lines) if trace else ())
        count = 1
        for each in replaced:
            count += self._counts.pop((service, each), 0)
            self._titles.pop((service, each), None)
            self._shown.pop((service, each), None)
            self._name.cache_clear()
        key = service, name
        if key not in self._counts and len(self._counts) >= ERRORS:
            key, title = ("", ""), "(further errors)"
        self._counts[key] += count
        self._titles.setdefault(key, title)

    def send_held(self) -> None:
        """Show each error that is new, or whose count has doubled."""
        if self._is_live:
            for key in [key for key, n in self._counts.items() if n >= 2 * self._shown[key]][:NEWS]:
                self._shown[key] = self._counts[key]
                print(
                    _format_row(f"{self._counts[key]:>7,} so far  ", self._titles[key]), file=sys.stderr
                )

    def close(self) -> None:
        width = max([len("SERVICE"), *(_measure(service) for service, _ in self._counts)])
        if self._shown:
            print(file=sys.stderr)
        if self._counts:
            print(f"{'TIMES':>7}  {'SERVICE':<{width}}  ERROR")
        for key, count in self._counts.most_common():
            padding = " " * (width - _measure(key[0]))
            print(_format_row(f"{count:>7,}  {key[0]}{padding}  ", self._titles[key]))

    def summarize(self, lines: int) -> str:
        errors = len(self._counts)
        found = f"{errors or 'no'} error{'s' * (errors != 1)} in {lines:,} line{'s' * (lines != 1)}"
        note = f"\n{ROUGH}" if errors and self._namer is _name_roughly else ""
        return f"Found {found}. Nothing was reported.{note}"

    def _redact_and_name(self, service: str, type: str, message: str, trace: tuple[str, ...]) -> Named:
        builder = self._builder
        stack = (
            builder.redact_trace(prepare_trace(trace)) if trace and self._settings.stack_trace else ""
        )
        type, message = builder.redact_message(type or "Error"), builder.redact_message(message)
        return self._namer(service, type, message, stack)


def _load_namer() -> Callable[[str, str, str, str], Named]:
    try:
        from node.cli.namer import Namer
    except ImportError:
        return _name_roughly
    return Namer().name


def _name_roughly(_service: str, type: str, message: str, stack: str) -> Named:
    trace = find_last_trace(stack.split("\n")) if stack else None
    functions = tuple(frame.function for frame in trace.raised.frames) if trace else ()
    title = f"{type}: {_VALUE.sub('<n>', message)}".partition("\n")[0].removesuffix(": ")
    return hash((title, functions)), title[:TITLE_CHARS], []


def _measure(text: str) -> int:
    """The terminal columns of `text`. Without an extra such as [light], each character counts as one column."""
    try:
        return display_width(text)
    except ImportError:
        return len(text)


def _format_row(start: str, title: str) -> str:
    row = "".join(char if char.isprintable() else " " for char in start + title)
    encoding = sys.stdout.encoding or "utf-8"
    row = row.encode(encoding, "replace").decode(encoding)
    if not sys.stdout.isatty():
        return row
    start, title, indent = row[: len(start)], row[len(start) :], _measure(start)
    room = max(shutil.get_terminal_size().columns - indent, 20)
    try:
        lines = wrap_lines(title, room)
    except ImportError:
        lines = textwrap.wrap(title, room)
    return start + f"\n{' ' * indent}".join(lines)
