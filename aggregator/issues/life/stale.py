"""Recognises the labels of bots that close inactive issues."""

import re

from aggregator.github.calls import Issue

STALE_LABEL = "stale"  # The fleet adds it when it closes a quiet issue.

# The whole name must fit: `never-stale` and `stale-cache` mean something else.
_STALE = re.compile(
    r"\A((s|status|state|lifecycle|issue|is|marked|as|auto|bot|closed|for|due|to) )*"
    r"(stale|staled|staleness|stalled|rotten|inactive|inactivity|abandoned|dormant|auto ?closed"
    r"|no (recent |issue )?activity)( (issue|bot|closed))*"
)
_EMOJI = re.compile(r"(?<![\w:]):\w+:")
_WORD = re.compile(r"[a-z]+")


def stale_labels(issue: Issue) -> list[str]:
    """The labels with which stale bots mark an issue."""

    def is_stale(label: str) -> bool:
        name = _EMOJI.sub("", label.lower()).replace(":", "/").rpartition("/")[2]  # without its scope
        return _STALE.fullmatch(" ".join(_WORD.findall(name))) is not None

    return [label for label in issue.labels if is_stale(label)]
