"""Shows the name of a release. A commit gets seven digits and a link."""

from aggregator.counts.release_names import COMMIT_DIGITS, read_release
from aggregator.redact import redact_public
from aggregator.text import word

NAME_CHARS = 60
HASH_DIGITS = (*range(COMMIT_DIGITS, 13), 40)  # Hexadecimal text of another length may be a secret.


def describe_release(release: str, repository_url: str = "") -> str:
    """The release as harmless Markdown. Without the address of its repository, a commit gets no link."""
    name = read_release(release)
    if name.is_commit and len(name.version) in HASH_DIGITS:
        return link_commit(name.version, repository_url)
    return word(redact_public(release)[:NAME_CHARS])


def link_commit(commit: str, repository_url: str) -> str:
    code = f"`{commit[:COMMIT_DIGITS]}`"
    return f"[{code}]({repository_url}/commit/{commit})" if repository_url else code
