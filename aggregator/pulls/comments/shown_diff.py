"""A change as it fits into one comment. The text names everything that it leaves out."""

import re
from bisect import bisect_right

from aggregator.base.text import BREAK, brief, code_span, fenced, own_block, plural
from aggregator.ci.workflows import is_workflow
from aggregator.pulls.files.diff import write_diff
from aggregator.pulls.fix import Change, Checked, Checkout, hash_blob
from aggregator.redact import redact_text

ROOM = 50_000  # bytes for all diffs; GitHub takes 65,536 characters
WORKFLOW_ROOM = 30_000  # workflows are shown whole, or their fix is refused
_HUNK = re.compile(r"(?m)^@@ [-+, 0-9]{1,60} @@$")
NAMED = 15  # files that are not shown whole


def show_changes(checked: Checked, checkout: Checkout, is_own: bool) -> str:
    """Markdown. `is_own`: no error text has steered the change.

    Workflows come first, and then the shortest diffs, so a lock file pushes nothing out.
    """
    diffs, gaps = dict[str, str](), list[tuple[str, str]]()
    for change in checked.changes:
        if _lacks_old_text(change, checked, checkout):
            gaps.append((change.path, "its old text is too large or unreadable, so all lines look new"))
        diffs[change.path] = write_diff([change], checkout.files, checkout.executable)
    blocks, room = list[str](), ROOM
    for path in sorted(diffs, key=lambda path: (not is_workflow(path), len(diffs[path]), path)):
        block, notes = _show_file(path, diffs[path], room, is_own)
        blocks.append(block)
        gaps += [(path, note) for note in notes]
        room -= len(block.encode())
    if gaps:
        lines = [f"- {code_span(brief(path))}: {note}" for path, note in gaps[:NAMED]]
        if len(gaps) > NAMED:
            lines.append(f"- and {len(gaps) - NAMED:,} more")
        blocks += ["**The approval also covers what this comment cannot show:**", "\n".join(lines)]
    return "\n\n".join(filter(None, blocks))


def _lacks_old_text(change: Change, checked: Checked, checkout: Checkout) -> bool:
    had_content = checked.originals.get(change.path, "") not in ("", hash_blob(b""))
    return had_content and not change.removed and not checkout.files.get(change.path)


def _show_file(path: str, diff: str, room: int, is_own: bool) -> tuple[str, list[str]]:
    """As many lines as fit, and what is missing. A workflow stays exact, because its use of secrets matters most."""
    lines = diff.removesuffix("\n").split("\n")

    def start(count: int) -> str:
        return "\n".join(lines[:count])

    def hide(text: str) -> str:
        return text if is_workflow(path) else redact_text(text)

    def measure(count: int) -> int:
        text = start(count)
        return len(text) if len(text) > room else len(_fence(hide(text), is_own).encode())

    count = len(lines)
    if measure(count) > room:
        count = bisect_right(range(1, count), room, key=measure)
    text, notes = hide(start(count)), list[str]()
    if text != start(count):
        notes.append("text that looks like a secret is hidden")
    if count < len(lines):
        notes.append(
            f"{len(lines) - count:,} of the {plural(len(lines), 'line')} of its diff do not fit"
        )
    return text and _fence(text, is_own), notes


def _fence(diff: str, is_own: bool) -> str:
    """`actions/checkout@v4` stays exact. But a workflow may also contain the mention that starts it."""
    if BREAK not in fenced(
        _HUNK.sub("", diff)
    ):  # nothing in it is live, so it stays fit for `git apply`
        return own_block(diff)
    return own_block(diff) if is_own and not re.search(r"(?<!\w)@\w", diff) else fenced(diff)
