"""`make trace`: follows a new error through a node, and prints the files and functions that it enters, in order.

The output is a map for newcomers. The first part ends with the acknowledgement, the second one with the issue.
"""

import os
import signal
import sys
import tempfile
import threading
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from types import FrameType

from tests.short_paths import find_short_parent

ROOT = Path(__file__).parents[1]
PACKAGES = (f"{ROOT}/aggregator/", f"{ROOT}/node/")
MARK = "---"


def run_node(log: Path) -> None:
    """Run a node that writes each function to `log` when it is first entered after a signal."""
    from node.__main__ import main

    seen = set[object]()
    output = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND)

    def note(frame: FrameType, event: str, _: object) -> None:
        code = frame.f_code
        # otherwise a coroutine continues
        entered = event == "call" and frame.f_lineno == code.co_firstlineno
        if entered and code not in seen:
            seen.add(code)
            if code.co_filename.startswith(PACKAGES):
                os.write(
                    output, f"{code.co_filename.removeprefix(f'{ROOT}/')} {code.co_qualname}\n".encode()
                )

    def begin(*_: object) -> None:
        seen.clear()
        os.write(output, f"{MARK}\n".encode())

    signal.signal(signal.SIGUSR2, begin)
    threading.setprofile(note)
    sys.setprofile(note)
    main()


def entered(log: Path, part: int) -> Iterator[tuple[str, list[str]]]:
    """The files of one part with their functions, in the order of their first call."""
    lines = log.read_text().split(f"{MARK}\n")[part].splitlines()
    files = defaultdict[str, list[str]](list)
    for line in lines:
        file, _, function = line.partition(" ")
        files[file].append(function)
    yield from files.items()


def show(title: str, files: list[tuple[str, list[str]]]) -> None:
    print(f"\n{title}: {len(files)} files\n")
    for file, functions in files:
        names = [name for name in functions if "<" not in name]
        print(f"  {file}\n      {', '.join(names)}")


def main() -> None:
    from tests.fleet.filing_node import BY_HAND, FilingNode
    from tests.fleet.stories import new_shop
    from tests.integration.standin import started
    from tests.sender import Sender, new_session, numbered

    record = {
        "message": "order 17 not found",
        "type": "LookupError",
        "service": "shop",
        "severity": "critical",
    }
    with (
        started("--search-lag", "0") as hub,
        tempfile.TemporaryDirectory(dir=find_short_parent()) as directory,
    ):
        log = Path(directory) / "trace.log"
        node = FilingNode(Path(directory), new_shop(hub), BY_HAND)
        node.program = ("-m", "tests.trace", str(log))
        node.environment |= {  # nothing else happens meanwhile
            "PYTHONPATH": str(ROOT),
            "AGGREGATOR_INGEST_SPOOL_INTERVAL": "1h",
            "AGGREGATOR_LOG_LEVEL": "info",
        }
        with node:
            sender = Sender(node.socket)
            sender.hello(new_session())
            os.kill(node.pid, signal.SIGUSR2)
            sender.send(*numbered([record]))
            sender.answers_to(1)
            os.kill(node.pid, signal.SIGUSR2)
            node.bundle()
            issues = node.shop.issues()
            sender.close()
        first, second = list(entered(log, 1)), list(entered(log, 2))
    assert len(issues) == 1, "the error got no issue"
    show("From the socket to the acknowledgement", first)
    show("From there to the issue", second)
    print(f"\nThe whole way: {len({file for file, _ in first + second})} files")


if __name__ == "__main__":
    if len(sys.argv) > 1:
        log_file = Path(sys.argv.pop(1))
        run_node(log_file)
    else:
        main()
