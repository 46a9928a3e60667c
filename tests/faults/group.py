"""Runs one group of faults in its own process, and prints the result of each round as a line of JSON."""

import json
import logging
import shutil
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import nullcontext
from dataclasses import asdict
from pathlib import Path

import structlog
import trio

from tests import forked
from tests.faults import lab
from tests.faults.catalogue import GROUPS, Fault
from tests.faults.options import Options
from tests.faults.record import read, rounds_of
from tests.faults.round import run_round
from tests.faults.scene import Scene
from tests.short_paths import make_short_directory

INTERRUPTED = 130  # exit status, as a shell uses it
RESULT = "result "  # prefix of lines for the parent process


def run_group(asked: Options) -> int:
    """Run the rounds of one group. After a broken round the next one gets a new fleet, and the old files are kept."""
    if asked.in_rooms:
        lab.make_rooms()
    # The short form runs in CI, so it forks its nodes. The other groups start them as a user does.
    with forked.serving() if asked.group == "short" else nullcontext():
        return run_rounds(asked)


def run_rounds(asked: Options) -> int:
    quiet = structlog.make_filtering_bound_logger(logging.CRITICAL)  # log lines of mallory's own node
    structlog.configure(wrapper_class=quiet)
    end, done = time.monotonic() + asked.minutes * 60, rounds_of(read(asked.log))
    try:
        while asked.missing(asked.group, done) and time.monotonic() < end:
            directory = make_short_directory(f"faults-{asked.group}-")
            if trio.run(strike_all, asked, directory, done, end):
                lab.unmount(directory)
                shutil.rmtree(directory, ignore_errors=True)
            else:
                say(f"the files of this fleet are in {directory}")
    except* KeyboardInterrupt:
        raise KeyboardInterrupt from None
    return 0


async def strike_all(asked: Options, directory: Path, done: Counter[str], end: float) -> bool:
    """Run rounds on one fleet. Returns False after a broken promise, and True if no round or no time is left.

    `done`: the number of rounds per fault, which this function updates. `end`: a time of the monotonic clock.
    """
    prepared = set[str]()
    seed = f"{asked.seed} {asked.group} {done.total()}"  # a continued run gets other random choices
    async with lab.lab(GROUPS[asked.group], directory, seed, asked.in_rooms) as scene:
        for number, (fault, nth) in enumerate(in_turn(asked, Counter(done))):
            if time.monotonic() > end:
                say("no time is left")
                break
            if fault.prepare is not None and fault.name not in prepared:
                await fault.prepare(scene)
                prepared.add(fault.name)
            done[fault.name] += 1
            if not await one_round(scene, fault, number, f"{nth}/{asked.times(fault)}"):
                return False
    return True


def in_turn(asked: Options, done: Mapping[str, int]) -> Iterator[tuple[Fault, int]]:
    """Yield the first round of each fault, then the second, so that an interrupted run has tried all of them."""
    faults = [fault for fault in asked.of(asked.group) if asked.in_rooms or not fault.needs]
    most = max((asked.times(fault) for fault in faults), default=0)
    every = ((fault, nth) for nth in range(1, most + 1) for fault in faults)
    return ((fault, nth) for fault, nth in every if done.get(fault.name, 0) < nth <= asked.times(fault))


async def one_round(scene: Scene, fault: Fault, number: int, nth: str) -> bool:
    scene.notes.clear()
    outcome = await run_round(scene, fault.strike, number)
    kept = outcome.kept(fault.doubles)
    steps = ", ".join(f"{what} {seconds:.0f}" for what, seconds in outcome.steps if seconds >= 0.5)
    notes = "; ".join(scene.notes)
    say(
        f"{fault.name} {nth}: {'kept' if kept else 'BROKEN'} in {outcome.seconds:.0f} s ({steps}) {notes}"
    )
    for trouble in outcome.trouble:
        say(f"    {trouble}")
    say(
        RESULT
        + json.dumps({"fault": fault.name, "kept": kept, "outcome": asdict(outcome), "told": notes})
    )
    return kept


def say(line: str) -> None:
    print(line, flush=True)
