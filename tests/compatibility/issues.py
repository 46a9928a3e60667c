"""The errors of real programs become issues: `python -m tests.compatibility.issues`.

Each Python program reports to one real node twice: with this library, and with sentry-sdk 2.x. After the next bundle,
the GitHub stand-in must have one issue for each bug, with the sum of the counts.
"""

import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import msgspec

from node.api.schemas.errors import ErrorRow
from tests.compatibility.__main__ import PACKAGES, PROGRAMS, ROOT, SECONDS, run
from tests.compatibility.sentry import __main__ as sentry
from tests.compatibility.situations import PLAIN, TASKS, WEB, Situation
from tests.docs.world import World
from tests.fleet import javascript
from tests.fleet.shop import Shop, count_in
from tests.integration.standin import started

TITLES = (
    "An exception ends the program",
    "Flask with gunicorn",
    "FastAPI with uvicorn",
    "Celery",
    "Celery cannot pickle an exception that the task has logged",
)
EXPECTED = {
    "ValueError: uncaught in uncaught": 3,  # `aggregator exec` reports it, too
    "LookupError: no such order in flask_app.order": 2,
    "LookupError: no such order in fastapi_app.order": 2,
    "LookupError: no such order in fastapi_app.sync": 2,
    "HTTPException: Service Unavailable in fastapi_app.busy": 2,
    "LookupError: no such order in celery_app.pay": 2,
    "Refused: order <n>: too late in celery_app.refund": 2,
    **sentry.SERVER,
}


def count_errors(world: World) -> int:
    rows = msgspec.json.decode(world.run("aggregator errors --json"), type=list[ErrorRow])
    return sum(row.count for row in rows)


def report(world: World, situation: Situation, library: Path, **variables: str) -> None:
    before = count_errors(world)
    folder = Path(tempfile.mkdtemp(dir=world.path))
    variables["PYTHONPATH"] = f"{PROGRAMS}:{library}"
    variables["AGGREGATOR_SPOOL"] = world.environment["AGGREGATOR_SPOOL"]
    run(situation, folder, lambda: count_errors(world) - before, **variables)


def run_programs(world: World) -> None:
    dsn = world.run("aggregator enable --sentry").splitlines()[-1].removeprefix("SENTRY_DSN=")
    world.run(f"aggregator exec -- env AGGREGATOR_DISABLED=1 python3 {PROGRAMS}/uncaught.py", status=1)
    node, npm = javascript.commands()
    javascript.install(npm, sentry.PROGRAMS)
    server = [*node, sentry.PROGRAMS / "server.mjs"]
    subprocess.run(server, env={"SENTRY_DSN": dsn}, timeout=SECONDS, capture_output=True)
    for situation in (*PLAIN, *WEB, *TASKS):
        if situation.title in TITLES:
            report(world, situation, ROOT, AGGREGATOR_SOCKET=world.environment["AGGREGATOR_SOCKET"])
            report(world, situation, PACKAGES / "sentry-2", SENTRY_DSN=dsn)


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, ExitStack() as reserved, started() as hub:
        world = World(Path(folder), reserved)
        world.environment |= {
            "GITHUB_TOKEN": hub.token,
            "AGGREGATOR_GITHUB_API_URL": hub.url,
            "AGGREGATOR_BUNDLE_THRESHOLD": "1",
            "AGGREGATOR_SPOOL": f"{folder}/spool",
        }
        with world.node():
            run_programs(world)
            world.run(f"aggregator enable --github-repo {hub.repository}")
            world.run("aggregator bundle --now")
        issues = Shop(hub, hub.repository).issues()
    found = sorted((issue["title"], count_in(issue)) for issue in issues)
    for title, count in found:
        print(f"issue with the count {count}: {title}")
    sys.exit(0 if found == sorted(EXPECTED.items()) else f"these issues were expected: {EXPECTED}")


if __name__ == "__main__":
    main()
