"""A node of any release as a process, with a clock that the caller sets, and the errors of the fixtures."""

import re
import sys
import time
from pathlib import Path

import httpx

from tests import forked
from tests.fleet.harness import PATIENCE, ROOT, environment_in, interval_without_ticks
from tests.fleet.shop import eventually
from tests.sender import Sender, error, new_session, numbered

FIXTURES = Path(__file__).with_name("fixtures")
CONFIG = """\
[node]
directory = "{directory}/state"
[ingest]
socket = "{directory}/ingest.sock"
spool = ["{directory}/spool"]
spool_interval = "500ms"
[bundle]
interval = "{interval}"
[filing]
issues = {files}
[github]
api_url = "{hub.url}"
repository = "{hub.repository}"
write_interval = "1ms"
[network]
listen = ["/ip4/127.0.0.1/tcp/{port}"]
"""
NODE = Path(__file__).with_name("skewed_node.py")
ROLES = "filed shared muted merged absorbed forgotten declined refiled rare waiting earlier".split()  # noqa: SIM905
ERRORS = {role: error(number, service="shop") for number, role in enumerate(ROLES)}
ERRORS["missing"] = {"type": "ModuleNotFoundError", "message": "No module named 'yaml'"}


class Machine:
    """`checkout`: of another release, with its `.venv`. `skew`: seconds that the node's clock is ahead."""

    def __init__(self, directory, hub, port, *, files=False, checkout=None, skew=0.0):
        self.directory, self.state, self.skew = directory, directory / "state", skew
        self.address = f"/ip4/127.0.0.1/tcp/{port}"
        self.interpreter = checkout / ".venv/bin/python" if checkout else sys.executable
        self.environment = environment_in(directory) | {
            "PYTHONPATH": str(checkout or ROOT),
            "GITHUB_TOKEN": hub.token,
            "AGGREGATOR_SOCKET": f"{directory}/ingest.sock",
        }
        (directory / "spool").mkdir(parents=True, exist_ok=True)
        interval = interval_without_ticks(time.time() + skew)
        (directory / "config.toml").write_text(
            CONFIG.format(
                directory=directory, hub=hub, port=port, files=str(files).lower(), interval=interval
            )
        )

    def __enter__(self):
        with (self.directory / "log").open("w") as log:
            # An earlier release does not have the package `tests` on its path.
            is_today = self.environment["PYTHONPATH"] == str(ROOT)
            program = ("-m", "tests.upgrade.skewed_node") if is_today else ("-P", NODE)
            command = [self.interpreter, *program, str(self.skew)]
            self._process = forked.start(
                command, cwd=self.directory, env=self.environment, stdout=log, stderr=log
            )
        try:
            self.wait(lambda: "node started" in self.log() or self._process.poll() is not None, "start")
            assert self._process.poll() is None, self.log()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self):
        self._process.terminate()
        self._process.wait(PATIENCE)

    def kill(self):
        self._process.kill()
        self._process.wait(PATIENCE)

    def log(self):
        return (self.directory / "log").read_text()

    def wait(self, look, what):
        return eventually(look, what, shown=self.log)

    def python(self, *arguments, given="", wrapper=()):
        command = [*wrapper, self.interpreter, *arguments]
        done = forked.run(
            command, cwd=self.directory, env=self.environment, given=given, timeout=PATIENCE
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def cli(self, *arguments, given=""):
        return self.python("-m", "node.cli", "--config", "config.toml", *arguments, given=given)

    def ask(self, path, **body):
        transport = httpx.HTTPTransport(uds=str(self.directory / "control.sock"), verify=False)
        with httpx.Client(transport=transport, timeout=PATIENCE) as http:
            answer = http.request("POST" if body else "GET", f"http://node/v1/{path}", json=body or None)
        assert answer.is_success, answer.text
        return answer.json()

    def counts(self):
        return {row["signature"]: row["count"] for row in self.ask("errors") if row["count"]}

    def report(self, *records, session=None):
        sender = Sender(self.directory / "ingest.sock")
        try:
            sender.hello(session or new_session())
            sender.send(*numbered(records))
            assert sender.answers_to(len(records))[-1]["ack"] == len(records)
        finally:
            sender.close()


def point_at(machine, other):
    """The ports in the fixture may belong to any program now."""
    for path in machine.state.glob("*.json"):
        path.write_text(re.sub(r"/ip4/127\.0\.0\.1/tcp/\d+", other.address, path.read_text()))
