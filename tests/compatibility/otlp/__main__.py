"""Real OpenTelemetry SDKs report to a real node: `python -m tests.compatibility.otlp`.

The same Python exception also comes through every other entrance, and must stay one error.
"""

import json
import shlex
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from tests.docs.world import World
from tests.fleet.javascript import commands, install
from tests.fleet.shop import eventually

PROGRAMS = Path(__file__).parent
SDK = shlex.quote(
    str(Path(sys.prefix) / "compatibility" / "opentelemetry")
)  # `make compatibility` fills it
PYTHON = shlex.join(["python3", str(PROGRAMS / "program.py")])
ENTRANCES = {
    "library": f"{PYTHON} library",
    "sentry-sdk": f"{PYTHON} sentry",
    "OpenTelemetry, spans": f"PYTHONPATH={SDK} {PYTHON} spans",
    "OpenTelemetry, logs with gzip": f"PYTHONPATH={SDK} OTEL_EXPORTER_OTLP_COMPRESSION=gzip {PYTHON} logs",
    "exec": f"aggregator exec -- {PYTHON} exec",
    "follow": f"{PYTHON} follow 2>&1 | aggregator follow --service shop",
}
IN_PYTHON = "LookupError: the city … has no depot in depots.find"
IN_NODE = "RangeError: order <n> is too heavy in program.weigh"


def expect(world: World, name: str, command: str, expected: list[tuple[str, int]]) -> None:
    def read() -> list[tuple[str, int]]:
        return sorted(
            (row["title"], row["count"]) for row in json.loads(world.run("aggregator errors --json"))
        )

    output = world.run(f"({command}) 2>&1", status=None)
    eventually(
        lambda: read() == expected, f"{name} gives {expected}", shown=lambda: f"{output}\n{read()}"
    )
    print(f"{name}: {expected[-1][1]} of {expected[-1][0]}", flush=True)


def main() -> None:
    node, npm = commands()
    install(npm, PROGRAMS)
    with tempfile.TemporaryDirectory() as folder, ExitStack() as reserved:
        world = World(Path(folder), reserved)
        with world.node():
            lines = world.run("aggregator enable --otlp --sentry").rpartition("\n\n")[2].splitlines()
            world.environment |= dict(line.split("=", 1) for line in [*lines, "OTEL_SERVICE_NAME=shop"])
            for count, (name, command) in enumerate(ENTRANCES.items(), 1):
                expect(world, name, command, [(IN_PYTHON, count)])
            command = shlex.join([*node, str(PROGRAMS / "program.mjs")])
            expect(
                world, "OpenTelemetry for Node.js", command, [(IN_PYTHON, len(ENTRANCES)), (IN_NODE, 2)]
            )


if __name__ == "__main__":
    main()
