"""The scratch repository during one check, and the names of all that the check writes there.

A node may watch the same repository, and must not take any of it for its own. So the issue has another label and no
issue marker, and no error has the claim's name. The branch is not among those of fixes, but the CI watch ignores it.
"""

from collections.abc import Awaitable, Callable, Generator
from contextlib import contextmanager
from typing import NamedTuple

import trio

from aggregator.base.reason import Reason
from aggregator.github.calls import OWN_BRANCHES, Call, Head
from aggregator.github.claims import Claim, ref
from aggregator.github.failures import Failure, Rejected, Unsure
from node.github.access import GitHub

LABEL = "error-aggregator-check"
ISSUE, DUPLICATE = "issue", "duplicate"  # `Scratch.written` has these names for the two issues.
PAUSES = (0, 1, 2, 4, 8, 15)  # seconds before each try
LAG = "If GitHub has an incident, run the check again later. Otherwise report this output as a bug."


class Mismatch(Exception):
    """GitHub answered, but not as the node needs it."""

    def __init__(self, text: str, remedy: str = "Report this output as a bug.") -> None:
        super().__init__(text)
        self.remedy = remedy


class Skip(Exception):
    """The step does not apply to this repository. The text says why."""


def expect(condition: object, otherwise: str) -> None:
    if not condition:
        raise Mismatch(otherwise)


class Scratch:
    """`nonce` keeps two checks apart. `pace` is the time between writes; below a second, it shortens all pauses."""

    def __init__(self, github: GitHub, name: str, nonce: str, pace: float) -> None:
        self.github, self.name = github, name
        self.transcript = github.client.start_transcript()
        self.pauses = [each * min(pace, 1.0) for each in PAUSES]
        self.group, self.branch = f"check-{nonce}", f"{OWN_BRANCHES}check/{nonce}"
        self.claim_ref, self.branch_ref = ref(self.group), f"refs/heads/{self.branch}"
        self.older_branch = f"{self.branch}-older"
        self.tag = f"error-aggregator-check-{nonce}"
        self.tag_ref = f"refs/tags/{self.tag}"
        self.title = f"error-aggregator check {nonce}"
        self.marker = f"<!-- error-aggregator-check {nonce} -->"
        self.written = set[str]()  # refs that may exist, and issues that may be open
        self.unsure = set[str]()  # those of them whose answer was lost
        # Steps fill these in for later ones.
        self.login = ""
        self.head = Head("", "")
        self.claim_sha = ""
        self.taken_claim = self.new_claim("winner")  # The takeover replaces it with the head of the ref.
        self.floor = self.issue = self.duplicate = self.pull = 0

    def new_claim(self, holder: str) -> Claim:
        return Claim(
            repository=self.name,
            group=self.group,
            nonce=holder,
            node="doctor",
            login=self.login,
            attempt=1,
            state="creating",
            floor=0,
            at=self.github.clock.now(),
        )

    @contextmanager
    def creating(self, thing: str) -> Generator[None]:
        """Note `thing` for the clean-up before its request leaves, because the answer may never arrive."""
        self.written.add(thing)
        try:
            yield
        except Unsure:
            self.unsure.add(thing)
            raise
        except Failure as failure:
            if failure.reason not in (Reason.CLAIM_UNREADABLE, Reason.BRANCH_TAKEN):
                self.written.remove(thing)
            raise

    async def wait_shown[T](self, what: str, call: Call[T], shows: Callable[[T], object]) -> str:
        """Repeat a read until it `shows` a write, or raise `Mismatch`. Returns a note if the read lagged."""
        began = trio.current_time()
        for pause in self.pauses:
            await trio.sleep(pause)
            try:
                if shows(await self.github.perform(call)):
                    return f"visible after {trio.current_time() - began:.0f} s" if pause else ""
            except Rejected:
                if self.transcript.status != 404:  # a replica may not have a new issue yet
                    raise
        raise Mismatch(f"GitHub does not show {what} after {trio.current_time() - began:.0f} s", LAG)


Action = Callable[[Scratch], Awaitable[str]]  # returns a note; raises Mismatch, Skip and Failure


class Step(NamedTuple):
    name: str
    action: Action
    permission: str
    needs: Action | None = None  # it is skipped unless this one has passed
    only_for: str = ""  # the optional feature that needs the permission
