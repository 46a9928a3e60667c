"""Finds our own parts in the body of a CI issue, and replaces them. All other lines stay as they are.

The parts are known by their form, because people write between them, and earlier releases marked none of them.
"""

import re
from collections.abc import Sequence

from aggregator.base.text import prose
from aggregator.ci.logs.advice import ADVICE

ADVICE_END = " <!-- ci-advice -->"  # an operator's advice has no form to know it by
STATUS_START = "<!-- error-aggregator-ci "

_FENCE = re.compile(r"\A(`{3,}+)[^`]*+\Z")
_EXCERPT = re.compile(r"\A`{3,}+text\r?\n")
_KEY_LINE = re.compile(r"\A\*\*`[^`]*+`\*\*\s*+\Z")
_FACT = re.compile(r"\A- (?:(?:Workflow|Manual run|Step|Command): `[^`]*+`|Failing tests:)\s*+\Z")
_TEST = re.compile(r"\A  - (?:`[^`]*+`|and (?:at least )?\d++ more)\s*+\Z")
_UNMARKED_ADVICE = re.compile(
    r"\AGitHub (?:stopped the job after [^`]++`timeout-minutes`|shows the reason only on the page of the run)\.\Z"
)


def replace_parts(body: str, reason: str, details: str) -> str:
    """A part that somebody removed or reworded is written again, beside the status line."""
    blocks, end = _split(body), "\r" if "\r\n" in body else ""
    status = next((at for at, each in enumerate(blocks) if STATUS_START in each), None)
    old_reason, old_details = _find_reason(blocks[:status]), _find_details(blocks)
    new = [[each] for each in blocks]
    for old in old_reason, old_details:
        for place in old:
            new[place] = []
        for place in old[1:]:  # a whole paragraph goes with its empty line
            if not blocks[place - 1].strip() and not "".join(blocks[place + 1 : place + 2]).strip():
                new[place - 1] = []

    def lines(text: str) -> list[str]:
        return [line + end for line in text.split("\n")]

    if old_details:
        new[old_details[0]] = lines(details)
    elif details:
        new[-1 if status is None else status] += lines(f"\n{details}")
    if old_reason:
        new[old_reason[0]][:0] = lines(reason)
    else:
        new[status or 0][:0] = lines(f"{reason}\n")
    return "\n".join(line for each in new for line in each)


def read_key_line(body: str) -> str:
    """As `code_span` wrote it; empty if there is none."""
    return next((each.strip()[3:-3] for each in _split(body) if _KEY_LINE.match(each)), "")


def _split(body: str) -> list[str]:
    """Into lines. A fenced block stays whole."""
    blocks: list[str] = []
    ticks, start = "", 0
    for line in body.split("\n"):
        blocks.append(line)
        if ticks and line.strip() == ticks:
            ticks, blocks[start:] = "", ["\n".join(blocks[start:])]
        elif STATUS_START in line:  # somebody left a fence open
            ticks = ""
        elif not ticks and (fence := _FENCE.match(line)):
            ticks, start = fence[1], len(blocks) - 1
    return blocks


def _find_reason(blocks: Sequence[str]) -> list[int]:
    """The key line, and the excerpt: it follows that line, or ends `blocks`."""
    lines = [at for at, each in enumerate(blocks) if _KEY_LINE.match(each)]
    for place in lines:
        if excerpt := _find_fence_after(blocks, place):
            return [place, *excerpt]
    last = [at for at, each in enumerate(blocks) if each.strip()][-1:]
    return lines[:1] + [at for at in last if _EXCERPT.match(blocks[at])]


def _find_details(blocks: Sequence[str]) -> list[int]:
    places: list[int] = []
    start = next((at for at, each in enumerate(blocks) if each.startswith("- Workflow: `")), len(blocks))
    item = ""
    for place, line in enumerate(blocks[start:], start):
        if not line.strip():
            break
        item = line if line.startswith("- ") else item
        if _FACT.match(line) or (_TEST.match(line) and item.startswith("- Failing tests:")):
            places.append(place)
    return places + _find_advice(blocks)


def _find_advice(blocks: Sequence[str]) -> list[int]:
    general = set(map(prose, ADVICE.values()))
    for place, line in enumerate(map(str.rstrip, blocks)):
        if line.endswith(f":{ADVICE_END}"):
            return [place, *_find_fence_after(blocks, place)]
        if line.endswith(ADVICE_END) or line in general or _UNMARKED_ADVICE.match(line):
            return [place]
    return []


def _find_fence_after(blocks: Sequence[str], place: int) -> list[int]:
    gap, fence, *_ = *blocks[place + 1 : place + 3], "", ""
    return [place + 2] if not gap.strip() and _EXCERPT.match(fence) else []
