"""Plays the guide from its first page to its last, on two real nodes and the stand-in for GitHub.

A Python block that begins with `# NAME.py` is saved as that file. The commands of `console` and `sh` blocks are run.
`python -m tests.docs.story` prints what they really answer, which is where the output in the guide comes from.
"""

import re
import shlex
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from tests.docs.commands import BLOCK, GUIDE, ROOT
from tests.docs.world import World
from tests.fleet.package_index import package_index
from tests.fleet.shop import Shop, eventually
from tests.fleet.workflows import Workflows, failing
from tests.integration.hook import hook
from tests.integration.standin import started
from tests.short_paths import find_short_parent

# These commands install the program or need systemd. `make show-install` runs them on a machine that it boots.
_ON_A_REAL_MACHINE = ("make ", "sudo ")
# These commands change nothing, so they are repeated until the fleet has caught up with the guide.
_QUERY = re.compile(
    r"aggregator (errors|show|occurrences|explain|status|machines(?! clear)|leader|jobs|releases|ci$|pulls list|rules$)"
)
_FAILS = re.compile(r"python3 (checkout|export)|/srv/missing|releases check|machines check")
# These parts of an output may differ from run to run.
_VARYING = re.compile(
    "|".join(
        (
            r"\S*…",  # what the guide omits
            r"just now|\d+ [sh]\b|\d{4}-\d\d-\d\d \S+",  # times
            r"o1-\w+|http\S+|(?<=^web\d     )\w+",  # generated names and addresses
            r"\d+\.\d+\.\d+(?= +-$)",  # the version of a node
            r"checks pending",  # The first look at the draft finds that the repository has no checks.
            r"\bdue\b|#\d+|.* issues? created.*",  # The node may create an issue before `bundle --now` asks for it.
        )
    )
)
# All programs of a machine load this module, so that each machine has a host name of its own.
_HOST_NAME = """\
import os, socket
real = os.uname()
os.uname = lambda: os.uname_result((real[0], {name!r}, *real[2:]))
socket.gethostname = lambda: {name!r}
"""
_PATIENCE = 600.0  # seconds; the sandbox has a low priority, so a fix takes minutes on a busy machine


class Step(NamedTuple):
    machine: str
    command: str
    output: str  # what the guide shows


def _read_steps(kind, block):
    if kind == "sh":
        return [Step("web1", re.sub(r"\s+# .*", "", line), "") for line in block.splitlines()]
    found = re.findall(r"(?m)^(\w*)\$ (.*)\n((?:(?!\w*\$ ).*\n)*)", block)
    return [Step(machine or "web1", command, output) for machine, command, output in found]


def find_missing(shown, real):
    """The words of the output in the guide that the real output lacks."""
    words = set(re.findall(r"\w+", real))
    stable = " ".join(_VARYING.sub(" ", line) for line in shown.splitlines())
    return [word for word in re.findall(r"\w+", stable) if word not in words]


class Story:
    def __init__(self, directory, hub, chat, index, stack):
        self.shop, self._stack, self._invitation = Shop(hub, hub.repository), stack, ""
        self.worlds = {name: World(directory / name, stack) for name in ("web1", "web2")}
        webhook = f"ntfy://{urlsplit(chat.url).netloc}/errors?mode=private"
        for name, world in self.worlds.items():
            (world.programs / "sitecustomize.py").write_text(_HOST_NAME.format(name=name))
            world.environment["PYTHONPATH"] += f":{world.programs}"
            world.environment |= {
                "AGGREGATOR_GITHUB_API_URL": hub.url,
                "AGGREGATOR_BUNDLE_INTERVAL": "300d",
                "AGGREGATOR_CI_INTERVAL": "1s",
                "AGGREGATOR_INGEST_SPOOL": str(world.path / "spool"),
                "AGGREGATOR_SPOOL": str(world.path / "spool"),
                "AGGREGATOR_PULLS_ENVIRONMENT": "PIP_INDEX_URL",
                "PIP_INDEX_URL": index,
                "COLUMNS": "80",
                "NO_COLOR": "1",
                "SLACK_WEBHOOK": webhook,
                "BILLING_WEBHOOK": webhook,
            }
        self.worlds["web1"].environment["GITHUB_TOKEN"] = hub.token
        workflows = self.worlds["web1"].path / ".github/workflows"
        workflows.mkdir(parents=True)
        (workflows / "tests.yml").write_text("name: Tests\non: push\n")
        hub.steer("/repositories", {"full_name": "acme/crawler"})

    def play(self, page):
        """Save the files and start the nodes of a page, and yield the other steps for the caller to run."""
        for kind, block in BLOCK.findall(page.read_text()):
            if saved := re.match(r"# (\w+\.py)\n", block):
                (self.worlds["web1"].path / saved[1]).write_text(block)
                Workflows(self.shop).push({saved[1]: block, "requirements.txt": "requests==2.32.3\n"})
            elif kind in ("console", "sh"):
                for step in _read_steps(kind, block):
                    if step.command == "aggregator node":
                        self._start_node(self.worlds[step.machine])
                    elif step.command.endswith("&"):
                        self._stack.enter_context(
                            self.worlds[step.machine].background(step.command[:-1])
                        )
                    elif not step.command.startswith(_ON_A_REAL_MACHINE):
                        yield step

    def run(self, step):
        world = self.worlds[step.machine]
        command = re.sub(r"\bERROR\b", "1", step.command)
        status = None if _FAILS.search(command) else 0
        if command == "aggregator join":
            return world.run(command, self._invitation)
        if command == "aggregator web":
            return self._start_page(world)
        if _QUERY.match(command):  # The guide shows tables as they look on a terminal.
            output = world.run(f"script -qec {shlex.quote(command)} /dev/null", status=status)
        else:
            output = world.run(f"{command} 2>&1", status=status)
        # On a busy machine, a program's last errors reach the node through the spool.
        eventually(lambda: not any(world.path.glob("spool/**/*.spool")), "an empty spool")
        if command == "aggregator invite":
            self._invitation = re.findall(r"ea\d_\S+", output)[0]
        if command == "aggregator resolve 1":
            eventually(lambda: self.shop.issue(1)["state"] == "closed", "the closed issue")
        if command == "aggregator enable --ci":
            self._break_a_test()
        return output

    def check(self, step):
        """Run the step, and require the output that the guide shows."""
        outputs = []

        def matches():
            outputs.append(self.run(step))
            return not find_missing(step.output, outputs[-1])

        def describe():
            return f"{step.command}\nlacks {find_missing(step.output, outputs[-1])}:\n{outputs[-1]}"

        if _QUERY.match(step.command):
            eventually(matches, "the output of the guide", _PATIENCE, describe)
        else:
            assert matches(), describe()

    def _start_node(self, world):
        """The node sets its own host name, because a process with another PYTHONPATH cannot be forked."""
        self._stack.enter_context(world.node(["tests.fleet.named_node"], PYTHONPATH=str(ROOT)))

    def _start_page(self, world):
        """What the page prints when it starts. The default port may be in use."""
        printed = world.path / "web.txt"
        printed.touch()
        with world.background(f"python3 -m node.cli web --listen 127.0.0.1:0 >{printed}"):
            eventually(
                lambda: printed.read_text().endswith("\n"), "the addresses of the page", _PATIENCE
            )
        return printed.read_text()

    def _break_a_test(self):
        workflows = Workflows(self.shop)
        for _ in range(9):
            workflows.green(workflow="Tests")
        workflows.red(workflow="Tests", log=failing("test_tax", why="assert 24 == 25"))


@contextmanager
def open_story():
    packages = {"requests": ("2.32.3", "requests"), "humanize": ("4.17.0", "humanize")}
    with (
        tempfile.TemporaryDirectory(dir=find_short_parent()) as directory,
        started() as hub,
        hook() as chat,
        package_index(packages) as index,
        ExitStack() as stack,
    ):
        yield Story(Path(directory), hub, chat, index, stack)


if __name__ == "__main__":
    with open_story() as story:
        for page in GUIDE:
            print(f"\n======== {page.name}")
            for step in story.play(page):
                print(f"{step.machine}$ {step.command}\n{story.run(step)}", end="", flush=True)
