"""A version that the repository does not name.

Code fits the major version of its own time best. A newer one may load, and still answer differently. So a resolver
puts that version first, and marks it.
"""

from typing import NamedTuple

THEN = (
    "_then"  # ends the candidate that was current at the file's last commit, unless it is the newest one
)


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
