"""Reads the explanation that an engine writes, and takes the title of the fix from it.

The task asks for labelled lines, such as `Cause: …`. Models decorate these labels with Markdown, and a user's own
program may write plain text without any label. Both are accepted.
"""

import re
from collections.abc import Mapping
from itertools import zip_longest
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.pulls.checks.comparison import TEST_PATH
from aggregator.pulls.fix import Checked, Fix
from aggregator.pulls.fixers.engine import ENGINE

# A label ends with a colon, or stands alone in its line as a heading.
_LABEL = re.compile(
    r"^[ \t#*>-]{0,8}(?:root )?(title|cause|change|partial|model)(?:s| fix)?[ *]{0,3}(?::(?:\*\*)?|\r?$)",
    re.IGNORECASE | re.MULTILINE,
)
_BULLET = re.compile(r"^[ \t]*+[-*•] (.*?)[.;,]?[ \t\r]*$", re.MULTILINE)
# Models also fill in this label to say that nothing remains.
_NOT_PARTIAL = re.compile(
    r"(?i)\W*(?:(?:no|none|nothing|false|n/a|not applicable|omit(?:ted)?)"
    r"(?: (?:remains|remaining(?: work)?|(?:is )?left))?"
    r"(?:\W*|(?:[.,;:]| [^\w\s])(?!.*\b(?:but|except|still|however)\b).*))?"
)
_FUNCTION = re.compile(
    r"\s*+(?:(?:export|default|async|pub) )*+(?:(?:def|function|fn|func(?: \([^()]*\))?) (\w+)"
    r"|(?:const |(?:module\.)?exports\.)(\w+) = (?:async )?(?:function|\([^()]*\) =>|\w+ =>))"
)
_DOCUMENT = re.compile(r"(?i)\.(?:md|rst|txt)$")


class Explanation(NamedTuple):
    """Each part is one line of untrusted text, and may be empty."""

    summary: str = ""  # the text before the first label
    title: str = ""
    cause: str = ""
    change: str = ""
    partial: str = ""  # the part of the bug that the change does not repair
    model: str = ""  # Our agent adds this line, with the steps and the cost.


def read_explanation(text: str) -> Explanation:
    summary, *labelled = map(_join_lines, _LABEL.split(text))
    # If a label is repeated, its last text counts, because our own line comes last.
    parts = {label.lower(): words for label, words in zip(labelled[::2], labelled[1::2], strict=True)}
    if _NOT_PARTIAL.fullmatch(parts.get("partial", "")):
        parts["partial"] = ""
    return Explanation(summary, **parts)


def _join_lines(text: str) -> str:
    """Each item of a list becomes a sentence."""
    return " ".join(_BULLET.sub(r"\1.", text).split())


def adopt_explanation(fix: Fix, checked: Checked, files: Mapping[str, str]) -> Fix:
    """The fix of an engine, named after its change. `files` has the texts before the change."""
    if fix.fixer != ENGINE or not checked.changes:
        return fix
    explanation = read_explanation(checked.explanation)
    title = explanation.title.replace("`", "").strip('"*. ') or _name_change(checked, files)
    return replace(fix, title=title, closes=fix.closes and not explanation.partial)


def _name_change(checked: Checked, files: Mapping[str, str]) -> str:
    """A title such as `Fix cents in till/price.py`, for an engine that has given none."""
    main = min(
        checked.changes,
        key=lambda each: (bool(_DOCUMENT.search(each.path)), bool(TEST_PATH.search(each.path))),
    )
    function = _find_changed_function(files.get(main.path, "").splitlines(), main.text.splitlines())
    return f"Fix {function} in {main.path}" if function else f"Fix {main.path}"


def _find_changed_function(old: list[str], new: list[str]) -> str:
    """The name of the function around the first changed line. It is empty if that line is outside of functions."""
    pairs = enumerate(zip_longest(old, new))
    changed = next((number for number, (before, after) in pairs if before != after), 0)
    for line in reversed(new[: changed + 1]):
        if found := _FUNCTION.match(line):
            return found[1] or found[2]
        if line[:1].strip():
            break
    return ""
