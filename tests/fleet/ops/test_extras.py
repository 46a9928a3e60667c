"""Pip installs the wheel with one extra into an empty environment, and the commands of that extra run there.

A test takes several CPU seconds, because it runs the real pip, and each command starts a new interpreter.
"""

import json
import os
import re
import subprocess
import sys
import tomllib
import venv
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest
from mcp import Client, StdioServerParameters
from ruamel.yaml import YAML

from aggregator.ci.template import make_template
from tests.fleet.filing_node import BY_HAND, FilingNode
from tests.fleet.founding import CONFIG, HOST, cli, listening, reserve
from tests.fleet.harness import PATIENCE, ROOT, DaemonProcess, environment_in
from tests.fleet.light_extra import as_node_program
from tests.fleet.shop import eventually
from tests.fleet.wheels import build_project, copy_bytecode, link_dependencies
from tests.fleet.workflows import Workflows, failing

pytestmark = pytest.mark.long

CRASH = "python -c \"import aggregator; aggregator.install(); raise LookupError('no bread today')\""
IMPORT_ALL = """
import importlib, pkgutil, aggregator, node.cluster.slim_libp2p
for package in (aggregator, node):
    for each in pkgutil.walk_packages(package.__path__, package.__name__ + '.'):
        if not each.name.endswith('__main__'):
            importlib.import_module(each.name)
"""


class Installation:
    """An empty virtual environment. Its `pip` sees only the folder of our wheel."""

    def __init__(self, folder, wheel):
        self.folder, self.wheel, self.programs = folder, wheel, folder / "venv/bin"
        venv.create(folder / "venv", symlinks=True)
        pip = self.programs / "pip"
        pip.write_text(
            f'#!/bin/sh\nexec "{sys.executable}" -m pip --python "{self.programs}/python" "$@"\n'
        )
        pip.chmod(0o755)
        self.environment = environment_in(folder) | {
            "PATH": f"{self.programs}:{os.defpath}",
            "PIP_CONFIG_FILE": os.devnull,
            "PIP_NO_INDEX": "1",
            "PIP_FIND_LINKS": str(wheel.parent),
            "PIP_COMPILE": "0",
        }
        del self.environment["PYTHONPATH"]

    def install(self, extra=""):
        self.run(f"pip install '{self.wheel}{extra}'")
        copy_bytecode(self.programs.parent)

    def run(self, script, status=0, **variables):
        done = subprocess.run(
            ["bash", "-ec", script],
            cwd=self.folder,
            env=self.environment | variables,
            input="",
            capture_output=True,
            text=True,
            timeout=4 * PATIENCE,
        )
        assert status in (None, done.returncode), done.stdout + done.stderr
        return done.stdout + done.stderr

    def missing_extra(self, command):
        said = self.run(f"aggregator {command}", status=3 if "check" in command else 1)
        assert all(line.startswith(("aggregator: ", "Run the node's")) for line in said.splitlines())
        return re.search(r"needs the extra \[(\w+)\]", said)[1]


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    folder = tmp_path_factory.mktemp("wheels")
    link_dependencies(folder)
    return build_project(folder)


@pytest.fixture
def user(tmp_path, wheel):
    return Installation(tmp_path, wheel)


def test_every_extra_for_users_has_a_test_here():
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    assert extras.keys() - {"dev", "fuzz"} == {"ci", "libp2p", "light", "mcp", "node"}
    assert set(extras["light"]) < set(extras["node"])  # `test_light_extra.py` runs this extra.


def test_without_an_extra_errors_are_reported_and_other_commands_name_their_extra(user, tmp_path):
    user.install()
    for command in ("--help", "help --all", "ci report --help", "exec --help", "follow --help"):
        assert "aggregator" in user.run(f"aggregator {command}")
    user.environment |= {
        "AGGREGATOR_SOCKET": f"{tmp_path}/none.sock",
        "AGGREGATOR_SPOOL": f"{tmp_path}/spool",
    }
    user.run(CRASH, status=1)
    user.run("aggregator exec -- sh -c 'echo no flour >&2; exit 3'", status=3)
    spooled = b"".join(each.read_bytes() for each in (tmp_path / "spool").glob("*.spool"))
    assert (b"no bread today" in spooled, b"no flour" in spooled) == (True, True)
    wanted = {
        "init": "node",
        "ci": "node",
        "completion bash": "node",
        "errors mcp": "light",
        "node": "light",
        "machines check": "light",
        "ci analyze -": "ci",
        "--config mcp ci --json report --run 1": "ci",
        "--socket=x mcp": "mcp",
    }
    assert {command: user.missing_extra(command) for command in wanted} == wanted


def test_steps_of_the_template_turn_a_failed_run_into_an_issue(user, wheel, shop, tmp_path):
    ci, text = Workflows(shop), make_template(["CI"])
    red, workflow = ci.red(), YAML(typ="safe").load(text)
    context = {
        "vars.ERROR_AGGREGATOR_PACKAGE": wheel.as_uri(),
        "secrets.ERROR_AGGREGATOR_PACKAGE_TOKEN": "",
        "github.event.workflow_run.id || inputs.run_id": str(red["id"]),
        "github.token": ci.token("installation", "github-actions[bot]", **workflow["permissions"]),
        "github.api_url": shop.hub.url,
        "github.repository": shop.name,
    }
    user.environment |= {"GITHUB_REPOSITORY": shop.name, "AGGREGATOR_GITHUB_WRITE_INTERVAL": "1ms"}
    user.environment |= {"RUNNER_TEMP": str(tmp_path), "GITHUB_PATH": f"{tmp_path}/path"}
    for step in workflow["jobs"]["report"]["steps"][1:]:  # the first one provides Python
        variables = {name: context[value.strip("${ }")] for name, value in step["env"].items()}
        output = user.run(step["run"], **variables)
        programs = Path((tmp_path / "path").read_text().strip())
        user.environment["PATH"] = f"{programs}:{os.defpath}"
        copy_bytecode(programs.parent)
    assert "No module named" in user.run(f"{user.programs}/python -c 'import msgspec'", status=1)
    (issue,) = shop.issues()
    assert output.endswith("/issues/1: created\n")
    assert "assert 41 == 42" in issue["body"]

    (tmp_path / "job.log").write_text(failing("test_tax"))
    assert "test_tax" in user.run("aggregator ci analyze job.log")
    variables["GITHUB_REPOSITORY"] = "acme/other"
    assert "test_total" in user.run(f"aggregator ci analyze --run {red['html_url']}", **variables)
    user.run("mkdir -p .github/workflows; echo '{name: CI, on: push}' > .github/workflows/ci.yml")
    assert text in user.run("aggregator ci template")
    assert (user.missing_extra("web"), user.missing_extra("units install --user")) == ("node", "light")


def test_extra_node_counts_an_error_files_it_and_serves_the_page(user, shop, tmp_path):
    user.install("[node,libp2p]")
    user.run(f'python -c "{IMPORT_ALL}"')
    node = FilingNode(tmp_path, shop, BY_HAND)
    command = str(user.programs / "aggregator")
    node.program = as_node_program(user.programs)
    del node.environment["PYTHONPATH"]
    user.environment = node.environment | user.environment
    user.run(f"install -D -m 600 {node.config} ~/.config/error-aggregator/config.toml")
    with node, ExitStack() as stack:
        user.run("aggregator report --count 3 'no bread today'")
        eventually(lambda: list(node.counts().values()) == [3], "the count")
        assert "no bread today" in user.run(
            "aggregator bundle --now; aggregator status; aggregator errors"
        )
        assert len(eventually(shop.issues, "the issue")) == 1
        assert json.loads(user.run("aggregator doctor --json", status=None))
        web = [command, "web", "--listen", str(reserve(stack))]
        server = subprocess.Popen(
            web, stdout=subprocess.PIPE, text=True, env=user.environment, cwd=tmp_path
        )
        stack.enter_context(server)
        stack.callback(server.kill)
        address = next(found[0] for line in server.stdout if (found := re.search(r"http\S+", line)))
        page = httpx.get(address, follow_redirects=True, trust_env=False, timeout=PATIENCE)
        assert "no bread today" in page.text
        assert (tmp_path / "state/web.key").exists()
        token = json.loads(user.run("aggregator web --show-address --json"))["agent_token"]
        url, headers = address.partition("?")[0] + "mcp", {"authorization": f"Bearer {token}"}
        assert "[mcp]" in httpx.post(url, headers=headers, trust_env=False, timeout=PATIENCE).text
    user.run("aggregator init", AGGREGATOR_NODE_DIRECTORY=str(tmp_path / "new"))
    assert "mcp]" in user.run("aggregator mcp", status=1)


def test_commands_print_how_to_add_libp2p_and_that_works_without_pip(user, tmp_path):
    user.install("[node]")
    config = tmp_path / ".config/error-aggregator/config.toml"
    config.parent.mkdir(parents=True)
    config.write_text(CONFIG.format(directory=tmp_path) + listening(0))
    with ExitStack() as stack:
        port = reserve(stack)
        first = DaemonProcess(tmp_path / "first", listening(port), config=CONFIG)
        cli(first.directory, "init")
        stack.enter_context(first)
        invitation = cli(first.directory, "invite", "--address", f"{HOST}:{port}", "--allow-loopback")
        (tmp_path / "invitation").write_text(invitation)
        verbs = ("init", "join < invitation", "node", "units install --user")
        answers = [user.run(f"aggregator {verb}", status=1) for verb in verbs]
        assert not [each for each in answers if "Traceback" in each]
        (command,) = {each.splitlines()[-1].strip() for each in answers}
        assert f"To fix it: {command}\n" in user.run("aggregator doctor --offline", status=1)

        user.run(command)
        assert "has joined" in user.run("aggregator join < invitation")
        assert (tmp_path / "state/fleet.json").exists()
        assert "libp2p" not in user.run("aggregator doctor --offline", status=None)


async def test_extra_mcp_reads_the_errors_of_a_node_that_is_installed_elsewhere(user, start):
    user.install("[mcp]")
    node = start(BY_HAND)
    node.cli("report", "no bread today")
    eventually(node.errors, "the error")
    server = StdioServerParameters(
        command=str(user.programs / "aggregator"),
        args=["--config", str(node.config), "mcp"],
        env=node.environment | {"PYTHONPATH": ""},
        cwd=user.folder,
    )
    async with Client(server) as agent:

        async def read(tool, **given):
            return (await agent.call_tool(tool, given)).content[0].text

        name = re.search(r"s1-\w+", await read("search_errors", text="bread"))[0]
        assert "no bread today" in await read("show_error", name=name)
        assert "threshold" in await read("explain_error", name=name)
        assert "enabled" in await read("ci_health")
