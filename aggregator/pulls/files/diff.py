"""Changes as a patch that people read and `git apply` accepts."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from difflib import unified_diff

from aggregator.pulls.fix import Change

_LINE = re.compile(r"[^\n]*\n|[^\n]+")


def write_diff(
    changes: Iterable[Change], old: Mapping[str, str | bytes], executable: Collection[str] = ()
) -> str:
    """`old` and `executable` describe the files before the change, as in a `Checkout`.

    The result is neither redacted nor shortened. Large files take seconds: call it in a thread.
    """
    return "".join(
        line
        for change in sorted(changes, key=lambda change: change.path)
        for line in _compare(change, old.get(change.path), change.path in executable)
    )


def _compare(change: Change, old: str | bytes | None, was_executable: bool) -> Iterator[str]:
    source, target = f"a/{change.path}", f"b/{change.path}"
    before, after = ("100755" if each else "100644" for each in (was_executable, change.executable))
    yield f"diff --git {source} {target}\n"
    if change.removed:
        target = "/dev/null"
        yield f"deleted file mode {before}\n"
    elif old is None:
        source = "/dev/null"
        yield f"new file mode {after}\n"
    elif before != after:
        yield f"old mode {before}\nnew mode {after}\n"
    for line in unified_diff(_split(old or ""), _split(change.content), source, target):
        yield line if line.endswith("\n") else f"{line}\n\\ No newline at end of file\n"


def _split(content: str | bytes) -> list[str]:
    return _LINE.findall(content if isinstance(content, str) else content.decode(errors="replace"))
