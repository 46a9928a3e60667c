"""The real mini-swe-agent and LiteLLM, run outside the sandbox. The scripted model has Anthropic's API."""

import json
import os
import re
import signal
import socket
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple

import pytest

from node.config.schema import SETTINGS
from node.config.values import Secret
from node.pulls.agent.access import describe_model
from node.pulls.agent.models import LanguageModel
from node.pulls.agent.priced_models import PRICED
from node.pulls.agent.setup import agent_command
from node.pulls.agent.trial import read_results
from node.sandbox.agent import VARIABLES
from tests import forked
from tests.needs import needs_sandbox

pytestmark = [pytest.mark.long, needs_sandbox]

EXAMPLE = re.search(r'"(anthropic/.*)"', SETTINGS["pulls.model"].effect)[1]
UNKNOWN = "anthropic/claude-sonnet-99"
FINISH = "echo COMPLETE_TASK_AND_SUBMIT_FINAL_OUTPUT"
REFUSE, HANG, LOSE, CUT_OFF = object(), object(), object(), object()
*INSTALL, PROGRAM, DOLLARS = agent_command(1.0)


class Reply(NamedTuple):
    """A step whose answer is sent exactly as it is written here."""

    status: int
    body: dict
    headers: tuple = ()


def reject(status, *headers, kind="rate_limit_error"):
    error = {"type": "invalid_request_error" if status == 400 else kind, "code": kind, "message": kind}
    return "", Reply(status, {"type": "error", "error": error}, headers)


def answer_as_openai(finish_reason="tool_calls", cached=0, command=FINISH, tokens=100_000, **message):
    call = {"name": "bash", "arguments": json.dumps({"command": command})}
    if finish_reason == "tool_calls":
        message["tool_calls"] = [{"id": "c", "type": "function", "function": call}]
    choice = {"index": 0, "finish_reason": finish_reason, "message": {"role": "assistant", **message}}
    usage = {"prompt_tokens": tokens, "completion_tokens": 0, "total_tokens": tokens}
    usage["prompt_tokens_details"] = {"cached_tokens": cached}
    return "", Reply(200, {"model": "local", "choices": [choice], "usage": usage})


def answer_as_anthropic(stop_reason, **usage):
    call = {"type": "tool_use", "id": "c", "name": "bash", "input": {"command": FINISH}}
    content = [call] if stop_reason == "tool_use" else []
    usage = {"input_tokens": 100_000, "output_tokens": 0, **usage}
    return "", Reply(200, {"model": "m", "content": content, "stop_reason": stop_reason, "usage": usage})


@pytest.fixture(scope="module")
def installed(tmp_path_factory, agent_cache):
    folder = tmp_path_factory.mktemp("agent")
    (folder / "toolbox").symlink_to(agent_cache / "toolbox")
    (folder / "python3").symlink_to("/bin/false")  # a project's Python that cannot run the agent
    variables = {
        "TMPDIR": str(folder),
        "SANDBOX_PYTHON": "/bin/false",  # The start must unpack the archive, and install nothing.
        "PATH": f"{folder}:{os.defpath}",
    }
    subprocess.run([*INSTALL, "pass"], env=os.environ | variables, check=True)
    return folder / "agent"


@pytest.fixture(scope="module")
def fork_server_of_agent(installed):
    home = installed.parent
    (home / "agent_program.py").write_text(PROGRAM)
    command = [installed / "bin/python", "-I", Path(__file__).with_name("agent_server.py")]
    with forked.open_server(command, env=VARIABLES | {"HOME": str(home)}, cwd=home) as address:
        yield address


@pytest.fixture
def attempt(installed, fork_server_of_agent, tmp_path):
    def run(*steps, models=((EXAMPLE, ""),), task="task", forking=True, usage="", **fields):
        """A step is the model's words and its command. Each has 100,000 tokens of input, and 10,000 of output."""
        script, requests, ended = iter(steps), [], threading.Event()

        class Model(BaseHTTPRequestHandler):
            def do_POST(self):
                requests.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
                words, command = next(script, ("", "true"))
                if command is LOSE:  # the time for this answer ends at once
                    os.kill(int((tmp_path / "pid").read_text()), signal.SIGALRM)
                if command in (HANG, LOSE):
                    ended.wait()
                    return
                if isinstance(command, Reply):
                    self.send_response(command.status)
                    for name, value in (("Content-Type", "application/json"), *command.headers):
                        self.send_header(name, value)
                    self.end_headers()
                    self.wfile.write(json.dumps(command.body).encode())
                    return
                if command is REFUSE:
                    self.send_error(401)
                    return
                call = {
                    "type": "tool_use",
                    "id": f"c{len(requests)}",
                    "name": "bash",
                    "input": {"command": command},
                }
                answer = {
                    "model": requests[-1]["model"],
                    "content": [{"type": "text", "text": words}, *([call] if command else [])],
                    "stop_reason": "tool_use" if command else "end_turn",
                    "usage": {"input_tokens": 100_000, "output_tokens": 10_000},
                }
                if command is CUT_OFF:
                    call["input"], answer["stop_reason"] = {}, "max_tokens"
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.end_headers()
                self.wfile.write(json.dumps(answer).encode())

        (tmp_path / "task").write_text("Repair it.")
        with ThreadingHTTPServer(("127.0.0.1", 0), Model) as server:
            threading.Thread(target=server.serve_forever, args=(0.01,)).start()
            url = f"http://127.0.0.1:{server.server_port}"
            variables = {}
            for role, (name, price) in zip(("MODEL", "FALLBACK"), models, strict=False):
                model = LanguageModel(name, url, Secret("key"), price)._replace(**fields)
                variables |= describe_model(role, model, route=model.url)
            variables |= {
                "TMPDIR": str(tmp_path),
                "HOME": str(tmp_path),
                "AGENT_USAGE": usage,
                "PATH": f"/project/bin:{os.defpath}",
            }
            program = ("-m", "agent_program") if forking else ("-I", "-c", PROGRAM)
            try:
                done = forked.run(
                    [installed / "bin/python", *program, DOLLARS, task],
                    env=variables,
                    cwd=tmp_path,
                    server=fork_server_of_agent if forking else None,
                )
            finally:
                ended.set()
                server.shutdown()
        files = {
            name: path.read_text() if (path := tmp_path / name).exists() else None
            for name in ("cents", "explanation", "usage", "away", "truncated")
        }
        gave_up = done.stderr.splitlines()[-1] if done.returncode else ""
        findings = read_results(done.stdout)
        return SimpleNamespace(
            steps=len(requests), requests=requests, findings=findings, gave_up=gave_up, **files
        )

    return run


@pytest.mark.parametrize(("name", "steps", "cents"), [(EXAMPLE, 4, "120"), (UNKNOWN, 50, None)])
def test_both_turns_share_the_limit_on_cost_or_steps(attempt, name, steps, cents):
    """This test is expensive, because as the first of its file it unpacks the agent and imports LiteLLM."""
    first = attempt(("", "true"), ("", FINISH), models=[(name, "")])
    second = attempt(models=[(name, "")], usage=first.usage)
    assert (first.steps + second.steps, second.cents, second.usage) == (steps, cents, None)


def test_agent_that_finishes_with_its_last_money_offers_no_second_turn(attempt):
    done = attempt(*[("", "true")] * 3, ("", FINISH))
    assert (done.gave_up, done.usage) == ("", None)


def test_second_turn_stays_with_the_fallback_model(attempt):
    models = [(UNKNOWN, ""), (EXAMPLE, "")]
    first = attempt(("", REFUSE), ("", FINISH), models=models)
    second = attempt(("", FINISH), models=models, usage=first.usage)
    assert second.explanation.endswith(f"; {EXAMPLE}, 2 steps, $0.60")


def test_attempt_installs_the_agent_itself_if_its_toolbox_is_unusable(tmp_path):
    (tmp_path / "toolbox").write_text("no archive")
    variables = {"TMPDIR": str(tmp_path), "SANDBOX_PYTHON": "echo", "PATH": os.defpath}
    done = subprocess.run([*INSTALL, "pass"], env=variables, capture_output=True, text=True, check=False)
    assert done.stdout == f"-I -m venv {tmp_path}/agent\n"


def test_doctor_knows_the_models_of_the_pinned_table_which_does_not_retire_the_example(installed):
    (path,) = installed.glob("lib/*/site-packages/litellm/model_prices_and_context_window_backup.json")
    table = json.loads(path.read_bytes())
    for provider, names in PRICED.items():
        assert names == {
            name.removeprefix(f"{provider}/")
            for name, facts in table.items()
            if facts.get("litellm_provider") == provider
            and facts.get("mode") in ("chat", "responses")
            and facts.get("output_cost_per_token")
        }
    assert "deprecation_date" not in table[EXAMPLE.partition("/")[2]]


def test_example_has_a_price_and_its_commands_run_in_bash_with_the_path_of_the_project(attempt):
    """This test starts a new interpreter, in which the program itself must prepare the import of LiteLLM."""
    command = '[[ 1 ]] && cat <<<"it\'s ${PATH%%:*}" >$TMPDIR/explanation'
    done = attempt(("", command), ("Done.", FINISH), forking=False)
    assert (done.gave_up, done.cents) == ("", "60")
    assert done.explanation == f"it's /project/bin\nModel: {EXAMPLE}, 2 steps, $0.60"


@pytest.mark.parametrize("name", [EXAMPLE, UNKNOWN])
def test_price_of_the_operator_stops_the_agent_whose_last_words_remain(attempt, name):
    done = attempt(("The cache is stale.", "true"), models=[(name, "3,15")])
    assert (done.steps, done.cents) == (3, "135")
    assert done.gave_up == f"{name} reached pulls.cost_per_attempt with $1.35"
    assert done.explanation.startswith("The cache is stale.")


@pytest.mark.parametrize(("price", "cents"), [("", None), ("0,0", "0")])
def test_free_model_and_one_without_a_price_get_50_steps(attempt, price, cents):
    done = attempt(models=[(UNKNOWN, price)])
    assert (done.steps, done.cents) == (50, cents)
    assert done.gave_up.endswith("the limit of 50 steps")
    assert done.explanation.startswith("Its last command: true")


def test_refusal_without_a_tool_call_is_counted_and_quoted(attempt):
    done = attempt(*[("The bug is in the database.", "")] * 3)
    assert done.cents == "90"
    assert "does not answer with tool calls; use a model" in done.gave_up
    assert done.explanation.startswith("The bug is in the database.")


def test_fallback_has_its_own_price_and_a_refused_request_costs_nothing(attempt):
    steps = ("", "echo 0 >$TMPDIR/cents"), ("", REFUSE), ("Done.", FINISH)
    done = attempt(*steps, models=[(EXAMPLE, ""), (UNKNOWN, "1,1")])
    assert (done.gave_up, done.cents) == ("", "41")
    assert done.explanation.endswith("steps, $0.41")
    assert f"\nModel: {EXAMPLE} at 127.0.0.1:" in done.explanation


def test_diagnosis_remains_if_the_time_ends_in_a_step(attempt):
    done = attempt(("The lock is held twice.", "kill -ALRM $PPID"), ("", HANG))
    assert done.gave_up.endswith("needed more than 18 minutes")
    assert (done.cents, done.explanation.partition("\nModel: ")[0]) == (None, "The lock is held twice.")


def test_silent_model_leaves_time_for_its_fallback_and_both_are_named(attempt):
    done = attempt(*[("", HANG)] * 2, models=[(EXAMPLE, ""), (UNKNOWN, "")], timeout=2)
    silent = r"at 127.0.0.1:\d+ sent no answer within 2 s"
    assert re.match(f"{EXAMPLE} {silent}; {UNKNOWN} {silent}; raise pulls.model_timeout", done.gave_up)


def test_lost_request_is_repeated_once_if_the_model_has_answered_before(attempt):
    done = attempt(("", "echo $PPID >pid"), ("", LOSE), ("", "true"), ("", LOSE), ("", LOSE))
    assert (done.steps, done.cents) == (5, None)
    assert "sent no answer within 300 s in step 3" in done.gave_up


def test_server_that_is_down_is_named_without_its_password(attempt):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        host = f"127.0.0.1:{closed.getsockname()[1]}"
        done = attempt(models=[("openai/local", "")], url=f"http://me:hunter2@{host}/v1")
    assert done.gave_up.startswith(f"openai/local at {host} cannot be reached (Connection refused); ")
    assert (done.cents, done.away) == ("0", "")


def test_answers_that_are_cut_off_name_the_limit(attempt):
    done = attempt(*[("Let me", CUT_OFF)] * 3, tokens=500)
    assert [each["max_tokens"] for each in done.requests] == [500] * 3
    assert "a limit of 500 tokens; raise pulls.model_tokens" in done.gave_up


def test_trial_takes_two_steps_within_its_own_limit_and_runs_no_command(attempt, tmp_path):
    models = [(EXAMPLE, ""), (UNKNOWN, "")]
    done = attempt(*[("", "touch ran")] * 2, ("", REFUSE), models=models, task="--try", tokens=1_000_000)
    assert [(each.state, each.mend) for each in done.findings] == [
        ("ok", ""),
        ("problem", "check its key"),
    ]
    assert [each["max_tokens"] < 1_000_000 for each in done.requests] == [True, True, False]
    assert not (tmp_path / "ran").exists()


LOCAL = "openai/local"


def test_agent_obeys_retry_after_more_often_than_it_retries_and_cached_input_is_cheaper(attempt):
    waits = [reject(status, ("retry-after", "1")) for status in (429, 529, 503)]
    waits.append(reject(429, ("retry-after-ms", "10"), ("retry-after", "9999")))
    waits.append(reject(429, ("retry-after", "Wed, 21 Oct 2015 07:28:00 GMT")))
    cache = {"cache_read_input_tokens": 1_000_000, "cache_creation_input_tokens": 40_000}
    done = attempt(*waits, answer_as_anthropic("tool_use", **cache), models=[(UNKNOWN, "2,10")])
    assert (done.gave_up, done.steps, done.cents) == ("", 6, "50")


def test_server_with_the_api_of_openai_may_also_ask_to_wait_and_report_cached_input(attempt):
    steps = reject(429, ("retry-after", "1")), answer_as_openai(cached=80_000)
    done = attempt(*steps, models=[(LOCAL, "10,10")])
    assert (done.gave_up, done.steps, done.cents) == ("", 2, "60")


def test_wait_beyond_the_end_of_the_attempt_hands_over_to_the_fallback(attempt):
    done = attempt(*[reject(429, ("retry-after", "3600"))] * 2, models=[(EXAMPLE, ""), (LOCAL, "")])
    assert (done.steps, done.cents) == (2, "0")
    assert done.gave_up.count("(it asks to wait 3,600 s)") == 2


def test_refusal_is_reported_and_paid_once(attempt):
    steps = answer_as_anthropic("refusal"), answer_as_openai("stop", refusal="I cannot help.")
    done = attempt(*steps, models=[(EXAMPLE, "1,1"), (LOCAL, "1,1")])
    assert (done.steps, done.cents, done.gave_up.count("refused the task")) == (2, "20", 2)
    assert done.explanation.startswith("I cannot help.")


def test_content_filter_counts_as_a_refusal(attempt):
    steps = answer_as_openai("content_filter", content=""), reject(400, kind="content_policy_violation")
    done = attempt(*steps, models=[(LOCAL, "")] * 2, task="--try")
    assert done.steps == 2
    assert ["refused the task" in each.found for each in done.findings] == [True, True]


def test_advice_about_the_path_of_a_server_fits_its_provider(attempt):
    steps = [reject(404, kind="not_found_error")] * 2
    anthropic, openai = attempt(*steps, models=[(EXAMPLE, ""), (LOCAL, "")], task="--try").findings
    assert "has no /v1" in anthropic.mend
    assert "usually ends in /v1" in openai.mend


@pytest.mark.parametrize(
    ("statuses", "cents", "is_away"),
    [
        ([503] * 4, "0", True),
        ([500, 503, 503, 503], None, True),
        ([502] * 4, None, False),
        ([504] * 4, None, False),
        ([400] * 4, "0", False),
        ([401], "0", False),
    ],
)
def test_only_a_request_that_may_have_reached_the_model_is_booked(attempt, statuses, cents, is_away):
    done = attempt(*[reject(each, kind="trouble") for each in statuses], models=[(LOCAL, "")])
    assert (done.steps, done.cents, done.away is not None) == (len(statuses), cents, is_away)


def test_overloaded_anthropic_is_away_and_costs_nothing(attempt):
    done = attempt(*[reject(529, kind="overloaded_error")] * 4)
    assert (done.cents, done.away) == ("0", "")
    assert done.gave_up.endswith("its provider is overloaded, so wait, or set pulls.fallback_model")


def test_reason_of_the_gateway_is_quoted(attempt):
    done = attempt(
        *[reject(503, kind="the model cannot be reached (timed out)")] * 4, models=[(LOCAL, "")]
    )
    assert re.match(rf"{LOCAL} at \S+ cannot be reached \(timed out\); start its server", done.gave_up)


def test_model_that_goes_away_later_costs_only_its_answers(attempt):
    done = attempt(("", "true"), reject(503, ("retry-after", "3600")))
    assert (done.cents, done.away) == ("30", "")


def test_wrong_key_is_reported_although_the_fallback_is_away(attempt):
    steps = ("", REFUSE), reject(503, ("retry-after", "3600"))
    done = attempt(*steps, models=[(EXAMPLE, ""), (LOCAL, "")])
    assert (done.cents, done.away) == ("0", None)


@pytest.mark.parametrize(
    ("counts", "is_truncated"),
    [
        ((2000, 3500, 3100), True),
        ((2000, 3500, 3900), True),
        ((2000, 3500, 5000), False),
        ((2000, 2000, 2000), False),
        ((2000, 0, 0), False),
    ],
)
def test_count_of_tokens_shows_that_the_server_drops_messages(attempt, counts, is_truncated):
    commands = ("seq 1000 1900", "seq 2000 2900", FINISH)
    steps = [
        answer_as_openai(command=each, tokens=count)
        for each, count in zip(commands, counts, strict=True)
    ]
    done = attempt(*steps, models=[(LOCAL, "")])
    assert (done.steps, done.gave_up, done.truncated is not None) == (3, "", is_truncated)


def test_count_may_fall_after_a_message_of_the_user_or_with_another_model(attempt):
    steps = [
        answer_as_openai("stop", content="Hm.", tokens=3000),
        answer_as_openai(command="ls", tokens=2500),
    ]
    done = attempt(*steps, ("", REFUSE), answer_as_openai(tokens=900), models=[(LOCAL, "")] * 2)
    assert (done.steps, done.truncated) == (4, None)


def test_limit_on_the_answer_is_omitted_if_it_exceeds_the_context(attempt):
    full = reject(400, kind="max_tokens=8192 cannot be greater than max_model_len=4096")
    done = attempt(full, answer_as_openai(), models=[(LOCAL, "")])
    assert (done.gave_up, [each.get("max_tokens") for each in done.requests]) == ("", [8192, None])
    too_long = reject(400, kind="This model's maximum context length is 2048 tokens")
    done = attempt(too_long, too_long, models=[(LOCAL, "")])
    assert (done.steps, done.cents) == (2, "0")
    assert "raise the server's context size" in done.gave_up
    done = attempt(*[reject(500, kind="Context size has been exceeded.")] * 5, models=[(LOCAL, "")])
    assert (done.cents, done.away) == ("0", None)
    assert "raise the server's context size" in done.gave_up


@pytest.mark.parametrize("name", [LOCAL, "openrouter/vendor/thinker"])
def test_details_of_the_reasoning_return_in_their_message(attempt, name):
    details = [{"type": "reasoning.encrypted", "data": "c2lnbmVk"}]
    first = answer_as_openai(command="ls", reasoning_details=details)
    done = attempt(first, answer_as_openai(), models=[(name, "")])
    assert done.requests[1]["messages"][2]["reasoning_details"] == details


CALL, WORDS = {}, {"finish_reason": "stop", "content": "Hello."}


@pytest.mark.parametrize(
    ("answers", "counts", "found"),
    [
        ((CALL, CALL), (5200, 6300), "called a tool in both steps"),
        ((CALL, CALL), (10, 10), "called a tool in both steps"),
        ((CALL, CALL), (4096, 1200), "too small a context"),
        ((WORDS, CALL), (2048, 1200), "too small a context"),
        ((WORDS, WORDS), (5200, 6300), "does not answer with tool calls"),
        ((CALL, WORDS), (5200, 6300), "but not in the second"),
    ],
)
def test_trial_fills_the_context_of_an_own_server(attempt, answers, counts, found):
    steps = [answer_as_openai(**each, tokens=count) for each, count in zip(answers, counts, strict=True)]
    done = attempt(*steps, models=[(LOCAL, "")], task="--try")
    assert found in done.findings[0].found
    assert 5_000 < len(json.dumps(done.requests[1]["messages"]).split()) < 6_000


def test_trial_tells_how_to_complete_a_name_without_a_provider(attempt):
    names = ["Qwen/Qwen3-32B", "meta-llama/Llama-2-7b-chat-hf"]
    done = attempt(models=[(name, "") for name in names], task="--try")
    assert [each.mend.split()[-1] for each in done.findings] == [f"openai/{name}" for name in names]
