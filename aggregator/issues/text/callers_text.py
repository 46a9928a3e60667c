"""The list of callers in the issue of a joined bug. It is written whenever the issue's first line is."""

import re

from aggregator.base.text import code_span, how_often
from aggregator.issues.bundles import Bundle
from aggregator.issues.text.footer import FOOTER, MUTE_CHARS
from aggregator.redact import redact_strictly

LISTED = 10
FUNCTION_CHARS = 120

_START, _END = "<!-- error-aggregator-callers -->", "<!-- error-aggregator-callers-end -->"
_LIST = re.compile(rf"{_START}(?:(?!{_START}).)*?{_END}", re.DOTALL)


def describe_callers(bundle: Bundle) -> str:
    if not bundle.callers:
        return ""
    lines = [
        f"- {code_span(redact_strictly(each.function)[:FUNCTION_CHARS])}: "
        + how_often(each.total, bundle.total.at_least)
        for each in bundle.callers[:LISTED]
    ]
    if more := len(bundle.callers[LISTED:]):
        lines.append(f"- and {more:,} more")
    return "\n".join(
        [
            _START,
            f"**{len(bundle.callers):,} callers** have reached this failure in the last 30 days:\n",
            *lines,
            f"\nThis list is updated with the first line. `aggregator show {bundle.group[:MUTE_CHARS]}` has the "
            "latest list, and the command that separates a caller with a bug of its own.",
            _END,
        ]
    )


def update_callers(body: str, bundle: Bundle, *, had_list: bool) -> str:
    """`body` with the present list. If a person has removed the list, it is not restored."""
    text = describe_callers(bundle)
    if found := _LIST.search(body):
        return body[: found.start()] + text + body[found.end() :]
    if had_list or not text:
        return body
    before, footer, after = body.rpartition(FOOTER)
    return f"{before}{text}\n\n{footer}{after}" if footer else f"{body}\n\n{text}"
