"""A node that files on the stand-in, with a tick each second. Tests use only its sockets and its command line.

Its pauses are short. Its deadlines are the shipped ones, because a busy machine would miss short ones.
"""

import json
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import httpx

from tests import forked
from tests.fleet.harness import NO_TICKS, PATIENCE, ROOT, DaemonProcess
from tests.fleet.shop import Shop, eventually
from tests.sender import Map, Sender, new_session, numbered

Setting = str | int | dict[str, str] | list[str]

SHORT: Mapping[str, Setting] = {
    "bundle.interval": "1s",
    "bundle.window": "2s",
    "filing.issues": True,
    "filing.relist_gap": "1s",
    "filing.scan_missing": 5,
    "filing.update_interval": "1s",
    "filing.closing_grace": "1ms",
    "filing.issues_per_hour": 1000,
    "filing.issues_per_day": 1000,
    "github.write_interval": "1ms",
}
BY_HAND: Mapping[str, Setting] = {"bundle.interval": NO_TICKS}  # bundles run when a test asks for one
# For tests that wait until an abandoned claim is taken over. A node gives up an attempt after a third of this.
QUICK_TAKEOVER: Mapping[str, Setting] = {"filing.takeover_age": "3s"}
# For such tests that fail if an attempt runs out of time, as it can on a busy machine.
PATIENT_TAKEOVER: Mapping[str, Setting] = {"filing.takeover_age": "24s"}
EAGER = (
    "-m",
    "tests.fleet.eager_node",
)  # For tests that wait until the node notices a change on GitHub.
IDLE = httpx.Limits(keepalive_expiry=2.0)  # seconds; shorter than the node keeps an idle connection


def toml(settings: Mapping[str, Setting]) -> str:
    """Write settings, given by dotted key, as TOML."""
    sections: dict[str, list[str]] = {}
    for key, value in settings.items():
        section, _, name = key.partition(".")
        sections.setdefault(section, []).append(f"{name} = {_literal(value)}")
    return "".join(f"[{section}]\n" + "\n".join(lines) + "\n" for section, lines in sections.items())


def _literal(value: Setting) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{json.dumps(k)} = {json.dumps(v)}" for k, v in value.items()) + "}"
    return json.dumps(value)


class FilingNode(DaemonProcess):
    """`changed`: settings by dotted key that differ from `SHORT`."""

    def __init__(
        self,
        directory: Path,
        shop: Shop,
        changed: Mapping[str, Setting] | None = None,
        token: str = "",
        environment: Mapping[str, str] | None = None,
        program: Sequence[str] = ("-m", "node"),
    ) -> None:
        here = {"github.api_url": shop.hub.url, "github.repository": shop.name}
        settings = {**SHORT, **here, **(changed or {})}
        self.shop = shop
        programs = {
            "AGGREGATOR_SOCKET": f"{directory}/ingest.sock",
            "AGGREGATOR_SPOOL": f"{directory}/spool",
            **(environment or {}),
        }
        super().__init__(
            directory, toml(settings), {"GITHUB_TOKEN": token or shop.hub.token, **programs}
        )
        self.program = program
        self._sdk_address = str(settings.get("sentry.listen", ""))
        transport = httpx.HTTPTransport(uds=str(directory / "control.sock"), limits=IDLE, verify=False)
        self._control = httpx.Client(transport=transport, base_url="http://node/v1/", timeout=PATIENCE)

    def __exit__(self, *args: object) -> None:
        super().__exit__(*args)
        self._control.close()

    def listens(self) -> bool:
        """The node opens its port for SDKs after its socket, so a start waits for both."""
        if not self._sdk_address:
            return super().listens()
        host, _, port = self._sdk_address.rpartition(":")
        with socket.socket() as probe:
            return probe.connect_ex((host, int(port))) == 0

    def restart(self) -> None:
        self.kill()
        self.start()

    def report(self, *records: Map) -> None:
        """Send these records in a session and wait until they are counted."""
        sender = Sender(self.socket)
        sender.hello(new_session())
        sender.send(*numbered(records))
        answers = sender.answers_to(len(records))
        assert answers[-1]["ack"] == len(records), answers
        assert not any(answer.get("refused") for answer in answers), answers
        sender.close()

    def errors(self) -> list[dict[str, Any]]:
        return self._ask("GET", "errors")

    def status(self) -> dict[str, Any]:
        return self._ask("GET", "status")

    def bundle(self) -> dict[str, Any]:
        """Run a bundle at once."""
        return self._ask("POST", "bundle")

    def bundles(self, number: int = 2) -> None:
        """Run `number` bundles, one after the other."""
        for _ in range(number):
            self.bundle()

    def decide(self, action: str, subject: str) -> None:
        self._ask("POST", "decisions", {"action": action, "subject": subject})

    def reload(self) -> None:
        self._ask("POST", "reload")

    def error(self, type_name: str) -> dict[str, Any]:
        """Return the only error of this type."""
        (row,) = [each for each in self.errors() if each["title"].split(":")[0] == type_name]
        return row

    def wait_state(self, type_name: str, state: str, reason: str = "") -> dict[str, Any]:
        """Wait until the error of this type is in `state` (and for `reason`)."""

        def look() -> dict[str, Any] | None:
            row = self.error(type_name)
            return row if row["state"] == state and reason in ("", row["reason"]) else None

        row = eventually(look, f"{type_name} is {state} {reason}", shown=self.story)
        assert row is not None
        return row

    def wait_reason(self, type_name: str, reason: str) -> dict[str, Any]:
        def look() -> dict[str, Any] | None:
            row = self.error(type_name)
            return row if row["reason"] == reason else None

        row = eventually(look, f"{type_name}: {reason}", shown=self.story)
        assert row is not None
        return row

    def wait_bundles(self, number: int = 2) -> None:
        """Wait until `number` bundles have begun and ended. After two, one has seen everything that is known now."""
        for _ in range(number):
            before = self._last_bundle()
            eventually(lambda before=before: self._last_bundle() != before, "a bundle", shown=self.story)

    def cli(self, *arguments: str, check: bool = True) -> Any:
        """Run `aggregator ARGUMENTS --json` and return its output. `check`: it must succeed."""
        ran = self.run_cli(*arguments, "--json")
        assert ran.returncode == 0 or not check, ran.stderr
        return json.loads(ran.stdout)

    def run_cli(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command: Sequence[str] = [
            sys.executable,
            "-m",
            "node.cli",
            "--config",
            str(self.config),
            *arguments,
        ]
        return forked.run(command, env=self.environment, cwd=ROOT)

    def story(self) -> str:
        """Output that explains a failed test."""
        rows = [
            f"{each['title']}: {each['count']} {each['state']} {each['reason']}"
            for each in self.errors()
        ]
        return "\n".join([*rows, str(self.status()["filing"]), *list(self.log_lines())[-40:]])

    def _last_bundle(self) -> str:
        last = self.status()["bundle"]
        return last["at"] if last else ""

    def _ask(self, method: str, path: str, body: object = None) -> Any:
        answer = self._control.request(method, path, json=body)
        assert answer.status_code == 200, answer.text
        return answer.json()
