"""`python -m tests.compatibility.servers` needs the servers in PATH. `make compatibility-servers` installs them.

Each fault must become one issue with its exact count, and nothing else may be reported.
"""

import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.compatibility.servers.faults import SECONDS, SERVERS, Expected
from tests.docs.world import World
from tests.fleet.shop import Shop, count_in
from tests.integration.standin import started


@contextmanager
def following(world: World, log: Path):
    """`tail` reads the rest of the file when the process that it watches has ended."""
    log.touch()
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as watched:
        line = f"tail -n +1 -F --pid={watched.pid} {log} | aggregator follow --service {log.stem}"
        follow = subprocess.Popen(["/bin/sh", "-c", line], env=world.environment)
        yield
    assert follow.wait(SECONDS) == 0


def find_mistakes(issues: list[dict], expected: list[Expected], dry_run: str) -> Iterator[str]:
    for each in expected:
        own = [issue for issue in issues if each.title in issue["title"]]
        issues = [issue for issue in issues if issue not in own]
        if (counts := [count_in(issue) for issue in own]) != [each.times]:
            yield f"{each.title}: expected one issue with the count {each.times}, found {counts}"
        if not re.search(rf"(?m)^ *{each.times} .*{re.escape(each.title)}", dry_run):
            yield f"{each.title}: --dry-run does not count {each.times}"
        for body in (issue["body"] for issue in own):
            if each.shown not in body:
                yield f"{each.title}: its issue lacks {each.shown}"
            yield from (f"{each.title}: its issue shows {text}" for text in each.hidden if text in body)
    yield from (f"{issue['title']}: this is no fault" for issue in issues)


def main() -> None:
    expected, dry_run = [], ""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as reserved, started() as hub:
        world = World(Path(folder), reserved)
        world.environment |= {
            "GITHUB_TOKEN": hub.token,
            "AGGREGATOR_GITHUB_API_URL": hub.url,
            "AGGREGATOR_BUNDLE_THRESHOLD": "1",
            "AGGREGATOR_SPOOL": f"{folder}/spool",
        }
        with world.node():
            for name, provoke in SERVERS.items():
                log = world.path / f"{name}.log"
                with tempfile.TemporaryDirectory() as own, following(world, log):
                    Path(own).chmod(0o755)  # under root, the servers run as nobody
                    expected += provoke(Path(own), log, reserved)
                dry_run += world.run(f"aggregator follow --dry-run < {log}")
            world.run(f"aggregator enable --github-repo {hub.repository}")
            world.run("aggregator bundle --now")
        issues = Shop(hub, hub.repository).issues()
    for issue in issues:
        print(f"issue with the count {count_in(issue)}: {issue['title']}")
    sys.exit("\n".join(find_mistakes(issues, expected, dry_run)) or 0)


if __name__ == "__main__":
    main()
