"""How long does an attempt take until its first model request? `python -m tests.benchmarks.first_request`

`pulls try` of an earlier commit and of this checkout take turns on one small Flask project, with the real sandbox,
the real agent and a scripted model on loopback. Each version has its own home, so its first attempt finds no cache.
"""

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.fleet.harness import ROOT
from tests.integration.projects import INDEX
from tests.integration.pulls.fixers.test_engine import EXPLAIN, serve_model
from tests.releases import unpack_release

PROJECT = {
    "requirements.txt": "flask==3.1.0\nrequests==2.32.3\npyyaml==6.0.2\n",
    "cart.py": "def mean(prices):\n    return sum(prices) / len(prices)\n",
    "test_cart.py": "import cart, flask\n\ndef test_one():\n    assert cart.mean([2]) == 2\n",
}
CRASH = """Traceback (most recent call last):
  File "/srv/shop/cart.py", line 2, in mean
    return sum(prices) / len(prices)
ZeroDivisionError: division by zero
"""
REPAIR = r"""sed -i 's/len(prices)/max(len(prices), 1)/' cart.py
printf '\ndef test_empty():\n    assert cart.mean([]) == 0\n' >>test_cart.py"""


def attempt(source: Path, home: Path, project: Path) -> tuple[float, float]:
    """The seconds until the first request, and until the checked fix."""
    with serve_model(REPAIR, EXPLAIN) as (address, requests), tempfile.TemporaryFile("w+") as crash:
        variables = {
            "HOME": str(home),
            "PATH": "/usr/bin:/bin",
            "AGGREGATOR_PULLS_MODEL": "openai/gpt-5",
            "AGGREGATOR_PULLS_MODEL_URL": address,
            "AGGREGATOR_PULLS_ENVIRONMENT": ",".join(INDEX),
            **INDEX,
        }
        crash.write(CRASH)
        crash.seek(0)
        command = [sys.executable, "-m", "aggregator", "pulls", "try", "--json", "--checkout", project]
        started = time.monotonic()
        with subprocess.Popen(
            command, cwd=source, env=variables, stdin=crash, stdout=subprocess.PIPE
        ) as process:
            while not requests and process.poll() is None:
                time.sleep(0.05)
            first_request = time.monotonic() - started
            answer = json.loads(process.communicate()[0])
    if not answer["fix"]:
        sys.exit(f"{source} found no fix: {answer['reason']}")
    return first_request, time.monotonic() - started


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", default="849eca69", help="the commit to compare with")
    parser.add_argument("--repeats", type=int, default=2, help="attempts after the first one")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        room = Path(name)
        sources = {"before": unpack_release(options.before), "after": ROOT}
        for folder in ("shop", *sources):
            (room / folder).mkdir()
        for path, text in PROJECT.items():
            (room / "shop" / path).write_text(text)
        times = {version: list[tuple[float, float]]() for version in sources}
        for number in range(1, options.repeats + 2):
            for version, source in sources.items():
                first_request, whole = attempt(source, room / version, room / "shop")
                times[version].append((first_request, whole))
                print(
                    f"attempt {number}, {version}: first request after {first_request:.0f} s, fix after {whole:.0f} s",
                    flush=True,
                )
    for index, label in enumerate(("the first request", "the checked fix")):
        before, after = (statistics.mean(row[index] for row in each[1:]) for each in times.values())
        print(f"From the second attempt on, {label} takes {after / before:.2f} of the earlier time.")


if __name__ == "__main__":
    main()
