"""`make demo` and `make demo-full`: crash programs on three nodes, and show the resulting issues.

python -m tests.demo [--full] [--keep] [--json]
"""

import argparse
import sys

from node.cli.command import format_json
from tests.demo.play import Result, play
from tests.demo.story import FULL, SHORT
from tests.demo.summary import format_full, format_short


def main(arguments: list[str]) -> int:
    """Run the demo. Returns 0 if every count and every issue is right."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.demo", description="Run the demo. It takes about 20 seconds."
    )
    parser.add_argument(
        "--full",
        action="store_true",
        help="also kill nodes, fail a CI run and fix bugs (about two minutes)",
    )
    parser.add_argument(
        "--keep", action="store_true", help="leave the fleet running, so that you can look around"
    )
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    options = parser.parse_args(arguments)
    try:
        return show(play(FULL if options.full else SHORT, options.keep), options.json, options.full)
    except KeyboardInterrupt:
        return 130


def show(result: Result, as_json: bool, full: bool = False) -> int:
    """Print the result. Returns the exit status."""
    if as_json:
        print(format_json(result))
    else:
        print(f"\n{format_full(result) if full else format_short(result)}")
    return int(bool(result.problems))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
