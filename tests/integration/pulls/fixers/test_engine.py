"""An engine repairs an error in the real sandbox. A scripted model on loopback tells it what to do."""

import json
import threading
import tomllib
from collections.abc import Generator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from msgspec.structs import replace

from aggregator.base.commands import Command
from aggregator.pulls.fixers.engine import engine_fix
from aggregator.pulls.proposing.propose import Proposal, body, why_wrong
from tests.docs.commands import ROOT, blocks
from tests.integration.projects import changed_files, check_fix
from tests.needs import needs_sandbox
from tests.unit.pull_desk import PullDesk, PullGitHub
from tests.unit.pulls.fixers.test_engine_fix import RECORD

pytestmark = needs_sandbox

DOCUMENTED = next(
    tomllib.loads(text)["pulls"]
    for text in blocks("toml", ROOT / "docs/reference/agent.md")
    if "engine" in text
)
KEY = "the-key-of-the-operator"
PROJECT = {
    "mean.py": "def mean(values): return sum(values) / len(values)\n",
    "test_mean.py": "import unittest\nfrom mean import mean\n"
    "class Test(unittest.TestCase):\n    def test_one(self): self.assertEqual(mean([1]), 1)\n",
}
REPAIR = "echo 'mean = lambda values: sum(values) / (len(values) or 1)' >mean.py"
PROVE = """
cat >test_empty.py <<END
import unittest
from mean import mean
class Test(unittest.TestCase):
    def test_empty(self): self.assertEqual(mean([]), 0)
END
"""
EXPLAIN = 'echo "The list can be empty." >"$TMPDIR/explanation"'
FINISH = "echo COMPLETE_TASK_AND_SUBMIT_FINAL_OUTPUT"  # mini-swe-agent ends after it
AGENT = f"""
import json, os, subprocess, sys, urllib.request
command, task = "", sys.argv[1].encode()
while command != {FINISH!r}:
    answer = json.load(urllib.request.urlopen(os.environ["OPENAI_BASE_URL"], task))
    command = json.loads(answer["choices"][0]["message"]["tool_calls"][0]["function"]["arguments"])["command"]
    task = subprocess.check_output(command, shell=True)
"""
SMALL_ENGINE = ("python3", "-c", AGENT)


@contextmanager
def serve_model(*commands: str, name: str = "gpt-5") -> Generator[tuple[str, list[str]]]:
    """A model with the API of OpenAI that answers each request with the next command. Yields address and requests."""
    requests, script = list[str](), iter(commands)

    class Model(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            requests.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
            function = {"name": "bash", "arguments": json.dumps({"command": next(script, FINISH)})}
            call = {"id": f"call-{len(requests)}", "type": "function", "function": function}
            message = {"role": "assistant", "tool_calls": [call]}
            answer = {
                "model": name,
                "choices": [{"index": 0, "finish_reason": "tool_calls", "message": message}],
                "usage": {"prompt_tokens": 10, "completion_tokens": 10, "total_tokens": 20},
            }
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(answer).encode())

    with HTTPServer(("127.0.0.1", 0), Model) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/v1", requests
        finally:
            server.shutdown()


async def run_engine(engine: Command, *commands: str) -> Proposal:
    test = tuple(DOCUMENTED["check"])
    fix = engine_fix(engine, test, RECORD)
    with serve_model('cat "$TMPDIR/error.md"', *commands) as (address, requests):
        of_node = {"OPENAI_BASE_URL": address, "OPENAI_API_KEY": KEY}
        variables = {name: of_node[name] for name in DOCUMENTED["environment"]}
        checked = await check_fix(fix, PROJECT, test, **variables)
    assert requests, checked.output
    assert "/error.md" in requests[0]
    assert RECORD.message in requests[1]
    return replace(PullDesk(PullGitHub()).proposal(checked, fix), extra=(test,))


async def test_pull_request_shows_the_explanation_and_both_runs_of_the_tests() -> None:
    proposal = await run_engine(SMALL_ENGINE, REPAIR, PROVE, EXPLAIN)
    assert set(changed_files(proposal.checked)) == {"mean.py", "test_empty.py"}
    before, _, after = body(proposal).partition("**passes**")
    assert before.startswith("The list can be empty.")
    assert "test_empty` fails with the reported `ZeroDivisionError`" in before
    assert after.startswith(", and so does 1 other test.")
    assert "python3 -m unittest" in after


@pytest.mark.long
async def test_engine_has_to_prove_its_change_with_a_test() -> None:
    outside = (
        'mkdir -p "$(python3 -m site --user-site)"; touch "$(python3 -m site --user-site)/helper.py"'
    )
    for commands, why in [
        ((), "changed nothing"),
        ((REPAIR,), "passes even without the fix"),
        ((REPAIR, PROVE.replace("[]), 0", "[2]), 2")), "passes even without the fix"),
        ((PROVE,), "fails even with the fix"),
        ((PROVE, "exit 1"), "fails even with the fix"),
        ((REPAIR, PROVE, outside, "echo import helper >>mean.py"), "fails even with the fix"),
    ]:
        assert why in why_wrong((await run_engine(SMALL_ENGINE, *commands)).checked), commands


@pytest.mark.long
async def test_pull_request_does_not_show_the_key_of_the_model() -> None:
    explain = 'echo "I used $OPENAI_API_KEY" >"$TMPDIR/explanation"'
    show = 'import os; assert "or 1" in open("mean.py").read(), "I used " + os.environ["OPENAI_API_KEY"]'
    prove = PROVE.replace("self.assertEqual(mean([]), 0)", show)
    text = body(await run_engine(SMALL_ENGINE, REPAIR, prove, explain))
    assert text.count("I used") == 2
    assert KEY not in text


@pytest.mark.long
async def test_no_command_line_shows_the_error() -> None:
    look = 'cat /proc/[0-9]*/cmdline | grep -c "division by zer[o]" >"$TMPDIR/explanation" || true'
    proposal = await run_engine(SMALL_ENGINE, REPAIR, PROVE, look)
    assert proposal.checked.explanation == "0"
