"""Memory and CPU time of `exec` and `follow` for 10 and 100 MB of output: `python -m tests.benchmarks.output`.

No node runs, so the records go to a spool. Ten times the output should take at most ten times as long.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.integration.programs import environment

MOST_MIB = 40
INFO = b"2026-03-03 10:00:00,123 INFO mill.worker: finished sack 4711 in 12 ms\n"
ERROR = (
    b"2026-03-03 10:00:00,124 ERROR mill.worker: could not weigh\nTraceback (most recent call last):\n"
    b'  File "/srv/mill.py", line 4, in weigh\n    return prices[grain]\nKeyError: 7\n'
)
OUTPUTS = {"log": INFO * 1_000 + ERROR, "one line": b"x" * 100_000}
COMMANDS = {"exec": ["exec", "--", "sh", "-c", "cat; exit 1"], "follow": ["follow"]}


def measure(arguments: list[str], piece: bytes, megabytes: int) -> tuple[float, float]:
    """CPU seconds, and the most resident MiB."""
    with tempfile.TemporaryDirectory() as folder:
        process = subprocess.Popen(
            [sys.executable, "-m", "aggregator", *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env=environment(Path(folder)),
        )
        with process.stdin as pipe:
            for _ in range(megabytes * 1_000_000 // len(piece)):
                pipe.write(piece)
        _, process.returncode, usage = os.wait4(process.pid, 0)
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def main() -> None:
    most = 0.0
    for command, arguments in COMMANDS.items():
        for name, piece in OUTPUTS.items():
            (short, _), (long, mib) = (measure(arguments, piece, size) for size in (10, 100))
            print(
                f"{command:7}{name:9} 100 MB: {mib:.0f} MiB, {long:.1f} s, {long / short:.1f} times as long as 10 MB"
            )
            most = max(most, mib)
    sys.exit(most >= MOST_MIB)


if __name__ == "__main__":
    main()
