"""Virtual time: one queue of events, and named random streams. The same seed gives the same run.

All processes of a run are tasks of one trio loop, and the `World` is its clock. Time moves on only when no task can go
on. Then the next event happens. A `Process` can be stopped or killed between any two steps of its tasks.

Each purpose has its own random stream (`draw("loss alice bob")`). So the removal of one fault from a run does not
change the randomness of the others. Reducing a broken plan depends on this.
"""

import hashlib
import heapq
import importlib
import math
import random
from collections.abc import Awaitable, Callable
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import trio

from node.cluster.fleet_file import FleetFile

START = 1_700_000_000.0 - 1_700_000_000.0 % 900  # Unix seconds, at the start of a window

# Only the loop itself can stop tasks between two steps, and make their order depend on a seed.
trio_loop: Any = importlib.import_module("trio._core._run")

PROCESS: ContextVar[Process] = ContextVar("process")  # to which a task belongs


class World(trio.abc.Clock, trio.abc.Instrument):
    """Clock, event queue and randomness of one run, and the timeline that explains a broken promise."""

    nursery: trio.Nursery  # of all processes, while the world runs

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.now = START
        self.timeline: list[str] = []
        self.processes: list[Process] = []  # that were started
        self.fleet_files: dict[Path, FleetFile] = {}  # of light nodes, by directory
        self.random = random.Random(seed)
        self._streams: dict[str, random.Random] = {}
        self._queue: list[tuple[float, int, Callable[[], object]]] = []
        self._count = 0
        self._error: Exception | None = None
        self._over = trio.Event()

    def draw(self, purpose: str) -> random.Random:
        """The random stream for one purpose."""
        if purpose not in self._streams:
            self._streams[purpose] = random.Random(f"{self.seed} {purpose}")
        return self._streams[purpose]

    def tell(self, text: str) -> None:
        """Add a line to the timeline."""
        self.timeline.append(f"{clock(self.now - START)}  {text}")

    @property
    def fingerprint(self) -> str:
        """A hash of everything that happened."""
        return hashlib.sha256("\n".join(self.timeline).encode()).hexdigest()[:16]

    # Running.

    def play(self, main: Callable[[], Awaitable[None]]) -> None:
        """Run `main`, and everything that it starts. Raises the first error of a check or an event."""

        async def run() -> None:
            async with trio.open_nursery() as self.nursery:
                try:
                    await main()
                except Exception as error:
                    self.fail(error)
                for process in self.processes:
                    process.kill()
                self.nursery.cancel_scope.cancel()

        trio.run(run, clock=self, instruments=[self])
        if self._error:
            raise self._error

    async def run(self, until: float) -> None:
        """Let everything go on until `until` (Unix seconds), for the `main` of `play`."""
        self._over = trio.Event()
        self.after(until - self.now, self._over.set)
        await self._over.wait()
        if self._error:
            raise self._error

    def fail(self, error: Exception) -> None:
        """End the run."""
        self._error = self._error or error
        self._over.set()

    def after(self, delay: float, action: Callable[[], object]) -> None:
        """Call `action` in `delay` seconds, when no task can go on."""
        self._count += 1
        heapq.heappush(self._queue, (self.now + delay, self._count, action))

    async def sleep(self, seconds: float) -> None:
        """The same as `trio.sleep`, which makes a cancel scope for each call."""
        sleeper = [trio.lowlevel.current_task()]

        def wake() -> None:
            if sleeper:
                trio.lowlevel.reschedule(sleeper.pop())

        def abort(_: object) -> trio.lowlevel.Abort:
            sleeper.clear()
            return trio.lowlevel.Abort.SUCCEEDED

        if seconds >= 1.0:  # to the next full second, so that many wake up together
            seconds = math.ceil(self.now + seconds) - self.now
        if seconds > 0:
            self.after(seconds, wake)
            await trio.lowlevel.wait_task_rescheduled(abort)
        else:
            await trio.lowlevel.checkpoint()

    # trio calls the following methods.

    def start_clock(self) -> None: ...

    def current_time(self) -> float:
        return self.now

    def deadline_to_sleep_time(self, deadline: float) -> float:
        """No task can go on before `deadline`, unless an event changes that."""
        self.now = min([deadline, *(at for at, *_ in self._queue[:1])])
        while self._queue and self._queue[0][0] <= self.now:
            action = heapq.heappop(self._queue)[2]
            try:
                action()
            except Exception as error:
                self.fail(error)
        return 0.0

    def task_scheduled(self, task: trio.lowlevel.Task) -> None:
        process = task.context.get(PROCESS)
        if process and process.must_wait():
            process.waiting.append(trio_loop.GLOBAL_RUN_CONTEXT.runner.runq.pop())


@dataclass(eq=False)
class Process:
    """One run of one process. `draw`: its own randomness. `lag`: it runs only once in so many seconds."""

    world: World
    draw: random.Random
    lag: float = 0.0
    alive: bool = True
    wakes: float = 0.0  # world time until which it is stopped
    # tasks that could go on if the process were not stopped
    waiting: list[trio.lowlevel.Task] = field(default_factory=list[trio.lowlevel.Task])
    _scope: trio.CancelScope = field(default_factory=trio.CancelScope)
    _woke: float = 0.0
    _nursery: trio.Nursery | None = None

    async def run(self, main: Callable[[trio.Nursery], Awaitable[None]]) -> None:
        """Run `main`, until the process is killed."""
        self.world.processes.append(self)
        PROCESS.set(self)
        self._context = copy_context()
        with self._scope:
            async with trio.open_nursery() as nursery:
                await main(nursery)
                self._nursery = nursery

    @property
    def ready(self) -> bool:
        """Whether it has started, and runs."""
        return self.alive and self._nursery is not None

    @property
    def asleep(self) -> bool:
        return self.alive and self.wakes > self.world.now

    def call(self, function: Callable[..., Awaitable[Any]], *args: Any) -> None:
        """Run a task in this process. If it is stopped, the task waits. If it does not run, nothing happens."""
        if self.ready and self._nursery:
            self._context.run(self._nursery.start_soon, function, *args)

    def stop(self, seconds: float) -> None:
        """As SIGSTOP does, and SIGCONT later."""
        self.wakes = max(self.wakes, self.world.now + seconds)
        self.world.after(self.wakes - self.world.now, self._wake)

    def finish(self) -> None:
        """Cancel its tasks, which may still send their last messages."""
        self._nursery = None
        self._scope.cancel()
        self.world.after(5.0, self.kill)

    def kill(self) -> None:
        """As SIGKILL does: disk, network and GitHub take nothing more from a process that is not `alive`."""
        self.alive = False
        self._go_on()
        self._scope.cancel()

    def must_wait(self) -> bool:
        """Whether its tasks may not go on now."""
        if self.lag and self.alive and self.wakes <= self.world.now != self._woke:
            self.stop(self.lag)
        return self.asleep

    def _wake(self) -> None:
        if self.alive and not self.asleep:
            self._woke = self.world.now
            self._go_on()

    def _go_on(self) -> None:
        waiting, self.waiting = self.waiting, []
        trio_loop.GLOBAL_RUN_CONTEXT.runner.runq.extend(waiting)


def clock(seconds: float) -> str:
    """Time since the start as `h:mm:ss.mmm`."""
    whole, part = divmod(round(seconds * 1000), 1000)
    return f"{whole // 3600:3}:{whole // 60 % 60:02}:{whole % 60:02}.{part:03}"
