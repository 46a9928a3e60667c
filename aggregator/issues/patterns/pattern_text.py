"""The line of an issue that shows its pattern, some values, and how to undo it.

It ends with a hidden comment, so the list of issues shows whether it is up to date.
"""

import re
from typing import NamedTuple

from aggregator.base.steps import finish
from aggregator.base.text import code_span, truncate
from aggregator.grouping.patterns.book import find_value
from aggregator.grouping.patterns.statement import read_statement
from aggregator.publishing.records import Publisher
from aggregator.publishing.vocabulary import Allowed
from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_strictly
from aggregator.redact.gaps import OMITTED
from aggregator.signature.values import Q
from aggregator.state.patterns import VALUE_CHARS, Pattern

TEXT_BYTES = 400
NAME_CHARS = 15  # commands take the beginning of a name

_HIDDEN = re.compile(r"<!-- error-aggregator-pattern (p1-[0-9a-f]{32}) ([0-9]{1,6})( split)? -->")
_LINE = re.compile(
    rf"(?:\r?\n\r?\n)?(?:^\*\*Pattern:\*\* [^\n]{{0,4000}}?)?{_HIDDEN.pattern}", re.MULTILINE
)


class ShownPattern(NamedTuple):
    name: str
    groups: int  # that were joined when the line was written
    split: bool


def read_shown_pattern(body: str) -> ShownPattern | None:
    found = _HIDDEN.search(body)
    return ShownPattern(found[1], int(found[2]), bool(found[3])) if found else None


def write_pattern_line(
    pattern: Pattern | None, groups: int, sample: ErrorRecord | None, everything: bool
) -> str:
    """`everything` is the setting `filing.variables`. Without it, a value is listed only if it is code or jargon."""
    if pattern is None:
        return ""
    text = redact_strictly(pattern.text.replace(Q, "'…'"))
    values = _find_public_values(pattern, sample and select_public(sample, everything=everything))
    if not everything:
        publisher = Publisher(sample)
        if pattern.is_learned:  # A pattern that a person wrote stays whole.
            text = publisher.reduce_resembling(text)
        values = [each for each in values if publisher.reducer.reduce(each, Allowed.JARGON) == each]
    sentences = [f"**Pattern:** {code_span(truncate(text.replace('\n', ' / '), TEXT_BYTES))}."]
    if values:
        sentences.append(f"Some values: {', '.join(map(code_span, values))}.")
    if pattern.split:
        sentences.append("It was split, so later messages count as separate errors.")
    else:
        sentences.append("All matching messages count as this error.")
        sentences.append(f"To undo this, run `aggregator split {pattern.name[:NAME_CHARS]}`.")
    state = " split" if pattern.split else ""
    return f"{' '.join(sentences)} <!-- error-aggregator-pattern {pattern.name} {groups}{state} -->"


def _find_public_values(pattern: Pattern, sample: ErrorRecord | None) -> list[str]:
    """Redaction knows some secrets only by the words before them, so it also sees each value in its place."""
    values = list(pattern.values)
    if sample:
        _, statement = finish(read_statement(sample, pattern.service))
        if not statement.is_private:
            values.append(find_value(pattern, statement) or "")
    public = (
        each[:VALUE_CHARS]
        for each in values
        if each not in ("", OMITTED)
        and Q not in each
        and each == redact_strictly(each)
        and redact_strictly(pattern.text.replace("*", each)).count(each) >= pattern.text.count("*")
    )
    return list(dict.fromkeys(public))


def with_pattern_line(body: str, line: str) -> str:
    """`body` with `line` in the place of the former one, or after its first line. An empty one removes it."""
    paragraph = f"\n\n{line}" if line else ""
    if found := _LINE.search(body):
        return body[: found.start()] + paragraph + body[found.end() :]
    first = body.partition("\n")[0].rstrip("\r")
    return first + paragraph + body[len(first) :]
