"""Shows the name of a release. A commit gets seven digits and a link.

The link always leads to the issue's repository, so it is broken if the code is in another repository.
"""

from aggregator.base.text import word
from aggregator.counts.release_names import (
    COMMIT_DIGITS,
    counted_release,
    read_release,
    shorten_release,
    trim_release,
)
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_public

NAME_CHARS = 60
_ABBREVIATED = 12  # This is the longest abbreviation of a commit that is published.
# Hexadecimal text of another length may be a secret.
HASH_DIGITS = (*range(COMMIT_DIGITS, _ABBREVIATED + 1), 40)


def describe_release(release: str, repository_url: str = "") -> str:
    """The release as harmless Markdown. Without the address of its repository, a commit gets no link."""
    name = read_release(release)
    # The counts keep only the first digits of the commit in a long name.
    commit = name.commit[:_ABBREVIATED] if "~" in release else name.commit
    if len(commit) not in HASH_DIGITS:
        return word(redact_public(trim_release(release))[:NAME_CHARS])
    if name.is_commit:
        return link_commit(commit, repository_url)
    version = shorten_release(release).rpartition(commit[:COMMIT_DIGITS])[0]
    return word(redact_public(version)[:NAME_CHARS]) + link_commit(commit, repository_url)


def restore_release(counted: str, sample: ErrorRecord | None) -> str:
    """The whole name of a release that the counts have shortened, if the sample belongs to that release."""
    return (
        trim_release(sample.release)
        if sample and counted_release(sample.release) == counted
        else counted
    )


def link_commit(commit: str, repository_url: str) -> str:
    code = f"`{commit[:COMMIT_DIGITS]}`"
    return f"[{code}]({repository_url}/commit/{commit})" if repository_url else code
