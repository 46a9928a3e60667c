"""A version that the repository does not name.

Code fits the major version of its own time best. A newer one may load, and still answer differently. So a resolver
puts that version first, and marks it.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple

THEN = (
    "_then"  # ends the candidate that was current at the file's last commit, unless it is the newest one
)
_VERSION = re.compile(r"\d[\w.]*")
_NO_VERSION = "The new entry has no version, so the package manager chooses one."


class Guess(NamedTuple):
    version: str
    origin: str  # a sentence for the pull request
    needs_limit: bool  # so that no newer major version gets installed


def read_guess(candidate: str, others_failed: bool, path: str, newest: str) -> Guess:
    """`newest`: the reason for a first candidate without a mark."""
    version = candidate.removesuffix(THEN)
    how = "other major versions failed the check" if others_failed else newest
    if version != candidate:
        how = f"its major version was the current one at the last commit of `{path}`"
    return Guess(version, f"Version {version} is a guess: {how}.", others_failed or version != candidate)


def describe_guess(origin: str, version: str, specifiers: Iterable[str]) -> str:
    """Adapt the sentence `origin` to the new entries, which may write 6.0.3 as `>=6.0`, or omit the version."""
    written = _VERSION.findall(" ".join(specifiers))
    if not written:
        return _NO_VERSION
    return origin if version in written else origin.replace(f"Version {version} ", "The version ", 1)
