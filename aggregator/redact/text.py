"""Remove secrets from text and log lines."""

from __future__ import annotations

import re
from collections.abc import Sequence

from aggregator.redact.assignments import hide_assigned, may_name_secret
from aggregator.redact.commands import hide_in_lists, may_show_command
from aggregator.redact.shapes import REDACTED, find_shapes, hide_shapes

ROUNDS = 5  # two are nearly always enough; the bound keeps hostile text from costing more
KEY_HEADERS = ("Proc-Type:", "DEK-Info:", "Comment:")
QUERY = re.compile(r"(?<=[\w/.\-])\?[^\s\"'<>?=]*=[^\s\"'<>]*")


def redact_text(text: str) -> str:
    """`text` without its secrets."""
    lowered = text.lower()
    shapes = find_shapes(lowered)
    named = may_name_secret(lowered)
    shows_command = may_show_command(text)
    if not shapes and not named and not shows_command:
        return text
    # Two secrets without a gap are found one after the other. So a text that has changed is searched again.
    for _ in range(ROUNDS):
        before = text
        text = hide_shapes(text, shapes)
        if named:
            text = hide_assigned(text)
        if shows_command:
            text = hide_in_lists(text)
        if text == before:
            break
    return text


def redact_lines(lines: Sequence[str]) -> list[str]:
    """`lines` without their secrets, including keys that run over several lines."""
    return [redact_text(line) for line in hide_keys(lines)]


def hide_queries(line: str) -> str:
    """`line` without the query values of addresses, which web servers log."""
    return QUERY.sub("?…", line) if "?" in line else line


def hide_keys(lines: Sequence[str]) -> list[str]:
    """`lines` without the private keys that run over several of them. All other secrets stay."""
    hidden = list(lines)
    inside = False
    last_end = 0  # of a key
    for number, line in enumerate(lines):
        if "PRIVATE KEY" not in line:
            inside = inside and _may_be_key(line)
            if inside:
                hidden[number] = REDACTED
        elif "-----END" in line:
            if not inside:
                _hide_key_before(hidden, last_end, number)
            inside, last_end = False, number
        else:
            inside = "-----BEGIN" in line
    return hidden


def _hide_key_before(lines: list[str], last_end: int, end: int) -> None:
    """Hide the key that ends at line `end`. Its first lines are missing, so it is read backwards."""
    for number in range(end - 1, last_end - 1, -1):
        if not lines[number] or not _may_be_key(lines[number]):
            return
        lines[number] = REDACTED


def _may_be_key(line: str) -> bool:
    return " " not in line.strip() or line.startswith(KEY_HEADERS)
