"""Shows the name of a release. A commit gets seven digits and a link."""

import re

from aggregator.redact import redact_public
from aggregator.text import word

NAME_CHARS = 60
COMMIT_DIGITS = 7

# An abbreviated hash needs a letter, because a date or a build number is not a commit.
_COMMIT = re.compile(r"[0-9a-f]{40}|(?=\d*+[a-f])[0-9a-f]{7,12}")


def describe_release(release: str, repository_url: str = "") -> str:
    """The release as harmless Markdown. Without the address of its repository, a commit gets no link."""
    version = release.rpartition("@")[2]
    if _COMMIT.fullmatch(version):
        return link_commit(version, repository_url)
    return word(redact_public(release)[:NAME_CHARS])


def link_commit(commit: str, repository_url: str) -> str:
    code = f"`{commit[:COMMIT_DIGITS]}`"
    return f"[{code}]({repository_url}/commit/{commit})" if repository_url else code


def shorten_release(release: str) -> str:
    """The release as plain text."""
    version = release.rpartition("@")[2]
    return version[:COMMIT_DIGITS] if _COMMIT.fullmatch(version) else release
