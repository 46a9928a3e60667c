"""Changes that were paid for or wait for an approval. They are files, so that they outlast a restart.

A file has a line of JSON that describes it, and then the change. It has neither the agent's task nor its command.
If the folder is full, the oldest change goes. A lost change is made again.
"""

from pathlib import Path

import msgspec
import structlog
import trio
from msgspec.structs import replace

from aggregator.base.commands import Command
from aggregator.base.text import UNREADABLE
from aggregator.base.times import DAY
from aggregator.github.calls import Head
from aggregator.issues.task import FilingTask
from aggregator.pulls.fix import Checked, Fix
from aggregator.pulls.proposing.proposal import Proposal
from aggregator.signature.s1 import digest
from aggregator.state import SharedState
from aggregator.state.erasures import scopes_of
from aggregator.state.lookups import erasures_of
from node.clock import Clock
from node.identity import IdentityError, write_key

FOLDER = "changes"  # in the state directory
MOST, MOST_BYTES, LONGEST = 100, 128 * 1024**2, 30 * DAY

log = structlog.get_logger("pulls")


class Occasion(msgspec.Struct, frozen=True):
    """The attempt that has made a change."""

    at: float  # Unix seconds
    round: int
    request: int
    head: str  # our last commit on the open pull request; empty: there is none
    scopes: frozenset[str]  # of the orders that erase it, because its tests may quote the error
    erased: int  # the cut-off of the last such order before the attempt


class _Content(msgspec.Struct, frozen=True):
    fix: Fix
    checked: Checked
    head: Head
    extra: tuple[Command, ...]
    diff: str
    shown: str


class StoredChanges:
    """At most one for each error and repository. Trouble with the disk is logged, not raised."""

    def __init__(self, directory: Path, shared: SharedState, clock: Clock) -> None:
        self._folder, self._shared, self._clock = directory / FOLDER, shared, clock
        self._index: dict[Path, tuple[Occasion, int]] = {}  # with the size of the file
        for path in self._folder.glob("*"):
            try:
                with path.open("rb") as file:
                    occasion = msgspec.json.decode(file.readline(), type=Occasion)
                self._index[path] = occasion, path.stat().st_size
            except (OSError, *UNREADABLE):
                self._remove(path)
        self.sweep()

    def begin(self, task: FilingTask, head: str) -> Occasion:
        """Call it before the sample is read, so that an order to erase covers a running attempt."""
        names, services = task.bundle.groups, task.bundle.total.services or [""]
        scopes = frozenset(scope for service in services for scope in scopes_of(service, *names))
        return Occasion(self._clock.now(), task.round, task.request, head, scopes, self._cutoff(scopes))

    def find(self, repository: str, group: str) -> Occasion | None:
        found = self._index.get(self._path(repository, group))
        return found[0] if found else None

    async def put(self, occasion: Occasion, proposal: Proposal) -> None:
        path = self._path(proposal.task.repository, proposal.task.group)
        try:
            size = await trio.to_thread.run_sync(_write, path, occasion, proposal)
        except (OSError, IdentityError) as error:
            log.warning("could not store a change, so it may be made again", reason=str(error))
            return
        self._index[path] = occasion, size
        self.sweep()

    async def read(self, task: FilingTask) -> Proposal | None:
        path = self._path(task.repository, task.group)
        try:
            data = await trio.to_thread.run_sync(path.read_bytes)
            content = msgspec.msgpack.decode(data.partition(b"\n")[2], type=_Content)
        except (OSError, *UNREADABLE) as error:
            log.warning("could not read a stored change", place=str(path), reason=str(error))
            self._remove(path)
            return None
        return Proposal(task, **msgspec.structs.asdict(content))

    def forget(self, repository: str, group: str) -> None:
        if (path := self._path(repository, group)) in self._index:
            self._remove(path)

    def sweep(self) -> None:
        """Remove the changes that are erased, too old or too many."""
        count = total = 0
        for path, (occasion, size) in sorted(self._index.items(), key=lambda item: -item[1][0].at):
            is_erased = self._cutoff(occasion.scopes) > occasion.erased
            is_old = self._clock.now() - occasion.at > LONGEST
            if is_erased or is_old or count == MOST or total + size > MOST_BYTES:
                self._remove(path)
            else:
                count, total = count + 1, total + size

    def _cutoff(self, scopes: frozenset[str]) -> int:
        cutoffs = erasures_of(self._shared).cutoffs
        return max((cutoffs.get(each, 0) for each in scopes), default=0)

    def _path(self, repository: str, group: str) -> Path:
        return self._folder / digest([repository.lower(), group], 16)

    def _remove(self, path: Path) -> None:
        self._index.pop(path, None)
        try:
            path.unlink(missing_ok=True)
        except OSError as error:
            log.warning("could not remove a stored change", place=str(path), reason=error.strerror)


def _write(path: Path, occasion: Occasion, proposal: Proposal) -> int:
    fix = replace(proposal.fix, task="", edit=(), changes=(), resolver=None)
    content = _Content(
        fix,
        proposal.checked,
        proposal.head,
        proposal.extra,
        proposal.diff,
        proposal.shown,
    )
    data = msgspec.json.encode(occasion) + b"\n" + msgspec.msgpack.encode(content)
    path.parent.mkdir(mode=0o700, exist_ok=True)
    write_key(path, data, "change")
    return len(data)
