"""The thread that watches the blocks of `expect_progress`, and decides when one of them hangs.

The thread counts its own ticks instead of reading a clock, so time stands still while the process is suspended.
When a block passes its limit, the thread takes several looks at its stack. The frames that outlast all looks are the
place of the hang, so a busy loop has one name, whichever of its helpers happens to run. A look that fails still
counts, so the hang is reported on time, with the frames that could be read.

A loop whose single steps take longer than all looks may get one name for each step. A native function such as
`time.sleep` has no frame, so two native calls in one function give the same name.
"""

from __future__ import annotations

import threading
from _thread import start_new_thread
from time import sleep  # If gevent replaces threads later, this function must still fit our thread.

from aggregator.client import api
from aggregator.client.hang_report import Circumstances, report_stall
from aggregator.client.hosts import uwsgi
from aggregator.client.hosts.forks import notice_fork, reset_after_fork
from aggregator.client.stacks import Look, Owner, Threads, find_blocking_task, find_owner

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import FrameType

TICK_SECONDS = 0.1
LOOKS = 20
# The looks are spread over a tenth of the limit, within these bounds.
SHORTEST_LOOKING, LONGEST_LOOKING = 0.4, 30.0  # seconds


class Block:
    """One running block. The program only calls `progress`, and the watchdog's thread does everything else."""

    def __init__(self, limit: float, package: str) -> None:
        self.limit = limit
        self.owner = find_owner()
        self.thread_owner = self.owner._replace(task=None)  # Each tick needs it for every block.
        self.circumstances = Circumstances(package)
        self.has_progress = False
        self.restart()

    def progress(self, *_args: object, **_kwargs: object) -> None:
        """Say that the block has made progress. Arguments are ignored, so that this can serve as any callback."""
        self.has_progress = True

    def restart(self) -> None:
        self.waited = 0.0
        self.next_check = self.limit / 10  # Before the limit, a check only searches for a debugger.
        self.looks = 0
        self.common: Look | None = None

    def add_look(self, look: Look | None) -> None:
        """Keep the frames that this look shares with the earlier ones. `look` is None if it has failed."""
        if look and self.common:
            look = look._replace(
                frames=_keep_common(self.common.frames, look.frames),
                thread_frames=_keep_common(self.common.thread_frames, look.thread_frames),
            )
        self.common = look or self.common
        self.looks += 1
        looking = min(max(self.limit / 10, SHORTEST_LOOKING), LONGEST_LOOKING)
        self.next_check = self.waited + looking / LOOKS

    def end_stall(self) -> None:
        """Release the frames, and check nothing until the next progress."""
        self.restart()
        self.next_check = float("inf")


class Watchdog:
    """Owns the thread, which runs only while there are blocks."""

    def __init__(self) -> None:
        self.forget_blocks()

    def forget_blocks(self) -> None:
        self._blocks: dict[Block, None] = {}  # The keys are in the order in which the blocks began.
        self._lock = threading.RLock()  # A signal handler may open a block, too.
        self._is_running = False

    def add(self, block: Block) -> None:
        """Raises `RuntimeError` if the thread cannot be started."""
        notice_fork()
        if uwsgi.is_master():
            raise RuntimeError("uWSGI's master must run no thread; set lazy-apps to watch this block")
        with self._lock:
            if not self._is_running:
                start_new_thread(self._run, ())
                self._is_running = True
            self._blocks[block] = None

    def remove(self, block: Block) -> None:
        self._blocks.pop(block, None)
        block.end_stall()

    def _run(self) -> None:
        seconds = TICK_SECONDS
        while self._keeps_running():
            sleep(seconds)
            seconds = self._tick(seconds)

    def _keeps_running(self) -> bool:
        with self._lock:
            self._is_running = bool(self._blocks)
            return self._is_running

    def _tick(self, seconds: float) -> float:
        """Count `seconds` for each block that is not paused. Returns the length of the next tick."""
        innermost = self._find_innermost()
        threads, next_tick = Threads(), TICK_SECONDS
        for block in innermost.values():
            if block.has_progress:
                block.has_progress = False
                block.restart()
                continue
            block.waited += seconds
            if block.waited >= block.next_check:
                try:
                    self._check(block, threads, innermost)
                except Exception:  # The other blocks must still be watched.
                    block.end_stall()
                    if client := api.installed():
                        client.worker.counters.drop("capture failed")
            if block.looks:
                next_tick = min(next_tick, block.next_check - block.waited)
        return max(next_tick, SHORTEST_LOOKING / LOOKS)

    def _find_innermost(self) -> dict[Owner, Block]:
        innermost: dict[Owner, Block] = {}
        for block in self._blocks.copy():
            # A block around the whole event loop pauses for the blocks of its tasks.
            innermost.pop(block.thread_owner, None)
            innermost[block.owner] = block
        return innermost

    def _check(self, block: Block, threads: Threads, innermost: dict[Owner, Block]) -> None:
        if threads.has_debugger_prompt:
            block.restart()
        elif block.waited < block.limit:
            block.next_check = min(block.waited + block.limit / 10, block.limit)
        elif threads.has_ended(block.owner):
            self.remove(block)
        else:
            look = threads.look_at(block.owner)
            awaited = look.awaited if look else []
            # A block that only waits for tasks with limits of their own is their outer block.
            if awaited and all(block.owner._replace(task=each) in innermost for each in awaited):
                block.restart()
                return
            block.add_look(look)
            if block.looks == LOOKS:
                self._report(block, threads)

    def _report(self, block: Block, threads: Threads) -> None:
        common, client = block.common, api.installed()
        block.end_stall()
        if client and block in self._blocks and not block.has_progress:
            common = common or Look(threads.read_fallback(block.owner), [], [])
            frames = find_blocking_task(common) or common.frames
            others = threads.list_others(block.owner, frames, common.awaited)
            report_stall(client, block.circumstances, block.limit, frames, others)


def _keep_common(earlier: list[FrameType], current: list[FrameType]) -> list[FrameType]:
    """Frames are compared by identity, so a function that has returned and was called again is dropped."""
    for index, frame in enumerate(earlier):
        if index == len(current) or current[index] is not frame:
            return earlier[:index]
    return earlier


WATCHDOG = Watchdog()
reset_after_fork(WATCHDOG.forget_blocks)
