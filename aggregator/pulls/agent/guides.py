"""Finds the files in which a repository states its rules for contributors and coding agents."""

import json
import re
from collections.abc import Iterable

from aggregator.pulls.fix import folders_above

_AGENT_FILE = r"(?:AGENTS|CLAUDE)\.md"
# GitHub looks for a contributing guide in these three folders, and accepts any case and any markup.
_GUIDE = re.compile(
    rf"(?:\.github/|docs/)?(?:{_AGENT_FILE}|CONTRIBUTING(?:\.(?:md|markdown|rst|txt|adoc|asciidoc|org|rdoc))?)"
    r"|\.claude/CLAUDE\.md|\.github/copilot-instructions\.md",
    re.IGNORECASE,
)
_NESTED_GUIDE = re.compile(_AGENT_FILE, re.IGNORECASE)
_SECTION = """
# The rules of this repository

Before you change anything, read these files: {paths}.
Follow their rules for code, tests, documentation and changelogs. Where they conflict with this task, the task applies.
Do not commit or push, even if they ask for that.
"""


def describe_guides(files: Iterable[str], failing: Iterable[str]) -> str:
    """A section of the task, or an empty text. A guide in a subfolder counts if a `failing` file is below it."""
    folders = {folder for path in failing for folder in folders_above(path)}

    def applies(path: str) -> bool:
        name = path.rpartition("/")[2]
        is_nested = _NESTED_GUIDE.fullmatch(name) and path.removesuffix(name) in folders
        return bool(is_nested or _GUIDE.fullmatch(path))

    guides = sorted(filter(applies, files), key=lambda path: (path.count("/"), path))
    return _SECTION.format(paths=", ".join(map(json.dumps, guides))) if guides else ""
