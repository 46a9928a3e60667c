"""Prints the progress of the demo on standard error: each finished step, and each new issue or pull request.

Nodes create issues while a step is still waiting, so a thread polls the GitHub stand-in for them.
"""

import sys
import textwrap
import threading
from collections.abc import Generator
from contextlib import contextmanager, suppress

from node.api.words.answers import safe
from tests.demo.process import Broken
from tests.demo.stage import Stage

WIDTH = 80  # columns
POLL = 0.5  # seconds
INDENT = " " * 13  # New issues are aligned with the titles of the steps.


class Progress:
    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self._printed: set[str] = set()  # The entries are references such as acme/shop#1.
        self._lock = threading.Lock()

    def print_step(self, seconds: float, mark: str, text: str) -> None:
        """Print the issues that the step has caused, and then the step."""
        self.print_new_issues()
        with self._lock:
            _print_wrapped(f"{seconds:5.1f} s  {mark}  {text}")

    def print_new_issues(self) -> None:
        if not self._stage.actors:  # The stand-in may not have started yet.
            return
        # If the stand-in fails, the current step reports that.
        with self._lock, suppress(Broken):
            for reference, (kind, title) in self._stage.hub.titles().items():
                if reference not in self._printed:
                    self._printed.add(reference)
                    _print_wrapped(f"{INDENT}+ {kind} {reference}: {safe(title)}")


def _print_wrapped(line: str) -> None:
    wrapped = textwrap.fill(line, WIDTH, subsequent_indent=f"{INDENT}  ", break_on_hyphens=False)
    print(wrapped, file=sys.stderr, flush=True)


@contextmanager
def report_progress(stage: Stage) -> Generator[Progress]:
    """Name the directory of the demo, and then print new issues and pull requests until the block ends."""
    print(f"Everything runs on this machine, in {stage.directory}", file=sys.stderr, flush=True)
    progress, ended = Progress(stage), threading.Event()

    def poll() -> None:
        while not ended.wait(POLL):
            progress.print_new_issues()

    thread = threading.Thread(target=poll, daemon=True)
    thread.start()
    try:
        yield progress
    finally:
        ended.set()
        thread.join()
