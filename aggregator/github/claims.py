"""A claim gives one process the sole right to create one issue or pull request.

It is the git ref `refs/error-aggregator/issue/<group>`, or `pull` instead of `issue`. The ref points at a commit whose
message is a `Claim` as JSON. GitHub creates a ref only once, and moves it only from the commit that the request names.
So only one of several processes succeeds, and that process may create.

    (no ref) ──create──▶ creating ──▶ filed n
                            │  ▲
             surely not sent│  │any process, at once
                            ▼  │
                         released          creating ──takeover, by age──▶ creating (attempt + 1)
                                           filed n ──refile──▶ creating (generation + 1)

A process that knows the number of the issue may put *filed* on top of any *creating* head.
"""

from typing import Any, Literal

import msgspec
from msgspec.structs import replace

from aggregator.base.old_formats import upgrade_claim

Kind = Literal["issue", "pull", "attempt"]  # what a claim gives the right to create
State = Literal["creating", "released", "filed"]


class Claim(msgspec.Struct, frozen=True, kw_only=True):
    """The content of the commit at the head of a claim. `sha` and `parent` are the commit's own, not in the message."""

    repository: str
    group: str
    nonce: str  # drawn by the process for this attempt
    node: str  # peer id
    login: str  # of the token
    attempt: int
    state: State
    floor: int  # highest issue number seen before the first attempt of this generation
    at: float  # Unix seconds on the writer's clock; the commit's date, never compared with another clock
    generation: int = 0
    number: int = 0  # of the issue or pull request, once filed
    kind: Kind = "issue"
    sha: str = ""
    parent: str = ""

    def message(self) -> str:
        """The commit message: the same value always gives the same text."""
        plain = replace(self, sha="", parent="")
        return msgspec.json.encode(plain, order="deterministic").decode()

    def released(self, at: float) -> Claim:
        """The claim given back: surely nothing was created under it."""
        return replace(self, state="released", at=at, parent=self.sha, sha="")

    def filed(self, number: int, at: float, generation: int = 0) -> Claim:
        """The claim with the issue of this generation."""
        return replace(
            self,
            state="filed",
            number=number,
            generation=generation,
            at=at,
            parent=self.sha,
            sha="",
        )


_claims = msgspec.json.Decoder(dict[str, Any])


def read_claim(message: str, sha: str) -> Claim | None:
    """The claim in a commit message; None if the message is not a valid claim."""
    try:
        claim = msgspec.convert(upgrade_claim(_claims.decode(message.strip())), Claim)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return None
    numbers = claim.attempt >= 1 and claim.floor >= 0 and claim.generation >= 0
    valid = numbers and bool(claim.nonce) and (claim.number > 0) == (claim.state == "filed")
    return replace(claim, sha=sha, parent="") if valid else None


def ref(group: str, kind: Kind = "issue") -> str:
    """The full name of a group's claim."""
    return f"refs/error-aggregator/{kind}/{group}"
