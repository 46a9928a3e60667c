"""Measures the CPU time of each command, web page, API route and MCP tool, on a small node and on a large node.

`python -m tests.benchmarks.interfaces [--errors N ...] [--rounds N] [--only REGEX]` prints a table in seconds. A time
includes the node, the web process and the command. The errors come from `past.py`, and the node has come to rest.

Each round draws other errors, words and messages as its inputs. `first` is the first round, and `later` is the median
of the other rounds. The calls run in a fixed order, so the first call that needs an index pays for building it.
The benchmark refuses to run if the program has an interface that is neither called nor in `LEFT_OUT`.
"""

import argparse
import json
import random
import re
import resource
import shlex
import shutil
import sqlite3
import statistics
import subprocess
import tempfile
import time
from collections.abc import Generator, Mapping
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from urllib.parse import quote

import httpx
import psutil
import trio

from aggregator.records.record import decode
from node.cli.errors.mcp import CHANGING_TOOLS, TOOLS
from node.web.app import PAGES
from tests.benchmarks import past
from tests.benchmarks.cpu import cpu, cpu_at_rest
from tests.fleet.harness import NO_TICKS, PATIENCE, ROOT, DaemonProcess
from tests.integration.standin import started
from tests.web.stage import command, web_process
from tools.commands import list_commands

CONFIG = """\
[node]
directory = "{directory}/state"
[ingest]
socket = "{directory}/ingest.sock"
spool = ["{directory}/spool"]
[network]
listen = ["/ip4/127.0.0.1/tcp/0"]
mdns = false
"""
SETTINGS = '[github]\nrepository = "acme/shop"\napi_url = "{}"\n[bundle]\ninterval = "{}"\n'
QUIET = 5  # A node has come to rest if it uses less than 5 % of a core for this many seconds.

# `$name` stands for an input of `draw_inputs`. A route or a tool may end with its JSON.
READS = """
aggregator errors --limit 50
aggregator errors $word --limit 50
aggregator errors $function --limit 50
aggregator errors $pasted --limit 50
aggregator errors $number --limit 50
aggregator errors --sort users --limit 50
aggregator errors --state due --limit 50
aggregator errors --since 7d --service $service --limit 50
aggregator errors --release $release --limit 50
aggregator errors --machine $machine --limit 50
aggregator errors --environment staging --limit 50
aggregator errors
aggregator errors --json
aggregator status
aggregator stats
aggregator show $error
aggregator occurrences $error
aggregator explain $error
aggregator preview $error
aggregator releases
aggregator releases show $release --service $service
aggregator releases check $release --service $service
aggregator digest
aggregator bundles
aggregator bundle --dry-run
aggregator issues
aggregator patterns
aggregator rules
aggregator jobs
aggregator ci
aggregator pulls list
aggregator pulls log
aggregator pulls analyze
aggregator machines
aggregator machines check
aggregator leader
aggregator notify
aggregator doctor --offline
aggregator config show
aggregator config get bundle.threshold
aggregator config check
aggregator merge --like $like --dry-run
aggregator erase --service $service --dry-run
page /
page /?text=gateway
page /?since=7d&service=$service&sort=count
page /latest-releases
page /errors/$error
page /releases
page /releases/$release?service=$service
page /patterns
page /machines
page /jobs
page /ci
page /activity
page /health
tool search_errors {}
tool search_errors {"text": $other_pasted}
tool show_error {"name": $error}
tool explain_error {"name": $error}
tool review_release {}
tool review_release {"release": $release, "service": $service, "error": $error}
tool ci_health {}
tool count_machines {}
GET /v1/errors?limit=50
GET /v1/search?limit=50
GET /v1/errors/$error
GET /v1/errors/$error/occurrences
GET /v1/errors/$error/preview
GET /v1/releases/$release?service=$service
POST /v1/patterns/match {"group": $error, "service": $service, "type": "Error", "frames": "", "message": $pasted}
POST /v1/patterns {"text": $like, "dry_run": true}
POST /v1/bundle?dry_run=1
POST /v1/doctor?offline=1
"""
CHANGES = """
aggregator report $pasted --service $service
aggregator mute $error
aggregator unmute $error
aggregator resolve $error
aggregator resolve $error --undo
aggregator forget $error
aggregator refile $error
aggregator merge $error $other
aggregator split $error
aggregator merge --like $like
aggregator rules add --title $title --no-issue
aggregator rules remove $rule
aggregator panic
aggregator panic --end
aggregator config set bundle.threshold 4
aggregator config unset bundle.threshold
aggregator reload
aggregator machines clear
aggregator invite --allow-loopback --address /ip4/127.0.0.1/tcp/4001
aggregator rotate-key
aggregator erase $error --yes
aggregator backup $file
page /decide action=mute&error=$other
tool mute_error {"name": $third, "hours": 1}
tool resolve_error {"name": $third}
POST /v1/decisions {"action": "unmute", "subject": $other}
POST /v1/rules {"title": $title, "threshold": 9}
POST /v1/rules/remove {"name": $rule}
POST /v1/erase {"errors": [$other]}
POST /v1/panic {"end": true}
POST /v1/machine/clear
POST /v1/settings {"key": "bundle.threshold", "value": 4}
POST /v1/keys {}
POST /v1/reload
"""
LEFT_OUT = {
    "It needs GitHub, a chat or a model.": r"aggregator (ci |pulls |enable|disable|pause|resume)"
    r"|POST /v1/(notify|model|doctor/repository)",
    "It needs other machines or scheduled jobs.": r"aggregator (ban|join|jobs remove)"
    r"|POST /v1/(bans|jobs/remove)",
    "It asks no node.": r"aggregator (completion|config import|help|init|restore|units)|page /\{other",
    "It runs for a long time.": r"aggregator (exec|follow|mcp|node|web)",
}
_INPUT = re.compile(r"\$(\w+)")


def list_routes() -> list[str]:
    return re.findall(r"(?m)^## `(.*)`", (ROOT / "docs/reference/routes.md").read_text())


def list_calls() -> list[str]:
    """`READS`, every other route that reads without arguments, and `CHANGES`."""
    reads = READS.strip().splitlines()
    plain = [each for each in list_routes() if each.startswith("GET") and not is_called(each, reads)]
    return [*reads, *(each for each in plain if "{" not in each), *CHANGES.strip().splitlines()]


def is_called(interface: str, calls: list[str]) -> bool:
    pattern = re.sub(r"\{name.*?}", r"\\$\\w+", interface)
    return any(re.match(rf"{pattern}([ ?]|\Z)", each) for each in calls)


def list_forgotten() -> list[str]:
    interfaces = [
        *(each.name for each in list_commands()),
        *(f"page {path}" for path in PAGES),
        *(f"tool {name}" for name in (*TOOLS, *CHANGING_TOOLS)),
        *list_routes(),
    ]
    calls, left_out = list_calls(), re.compile("|".join(LEFT_OUT.values()))
    return [each for each in interfaces if not is_called(each, calls) and not left_out.match(each)]


def draw_inputs(node: DaemonProcess, draw: random.Random) -> dict[str, str]:
    """Choose the names, words and messages that a person would type about three random errors."""
    with closing(sqlite3.connect(f"file:{node.database}?mode=ro", uri=True)) as db:
        rows = [row for (row,) in db.execute("SELECT rowid FROM samples ORDER BY rowid")]
        query = "SELECT signature, record FROM samples WHERE rowid = ?"
        names, data = zip(
            *(db.execute(query, [row]).fetchone() for row in draw.sample(rows, 3)), strict=True
        )
    record, other = map(decode, data[:2])
    pasted, other_pasted = (
        re.sub(r"\d{4,}", "48213", f"ERROR {each.service}: {each.type}: {each.message}")
        for each in (record, other)
    )
    word, noun = draw.sample(past.NOUNS, 2)
    return dict(zip(("error", "other", "third"), names, strict=True)) | {
        "service": record.service,
        "release": next(iter(past.RELEASES)),
        "machine": draw.choice(list(past.ORIGINS)),
        "word": word,
        "function": record.exceptions[0].frames[-1].function,
        "number": str(draw.randrange(10_000, 99_999)),
        "pasted": pasted,
        "other_pasted": other_pasted,
        "like": f"cannot * the {noun} *, because its",
        "title": f"*{noun}*",
        "file": str(node.directory / "backup"),
    }


class Caller:
    """Calls a node and its web page as a user does."""

    def __init__(self, node: DaemonProcess, stack: ExitStack) -> None:
        self.node, web = node, stack.enter_context(web_process(node))
        self._web, self._token = psutil.Process(web["pid"]), web["agent_token"]
        self._page = stack.enter_context(httpx.Client(timeout=PATIENCE, trust_env=False))
        self._page.base_url = web["address"].partition("/?")[0]
        self._page.get(web["address"])
        self._form = ""
        socket = httpx.HTTPTransport(uds=str(next(node.directory.rglob("control.sock"))))
        self._api = stack.enter_context(
            httpx.Client(transport=socket, base_url="http://node", timeout=PATIENCE)
        )

    def measure(self, call: str, inputs: Mapping[str, str]) -> float:
        """The time of a change includes the work that the node does after its answer."""
        if "$rule" in call:
            inputs = {"rule": self._api.get("/v1/rules").json()[0]["name"]}
        before = self._read_cpu()
        self.call(call, inputs)
        if call in CHANGES.splitlines():
            cpu_at_rest(self.node)
        return self._read_cpu() - before

    def call(self, call: str, inputs: Mapping[str, str]) -> str:
        """Returns the answer, which must not be a refusal."""
        kind, target, *body = call.split(" ", 2)
        if kind == "aggregator":
            return self._run(
                shlex.split(_INPUT.sub(lambda found: shlex.quote(inputs[found[1]]), call))[1:]
            )
        path = _INPUT.sub(lambda found: quote(inputs[found[1]]), target)
        if kind == "page":
            return self._browse(path, _INPUT.sub(lambda found: inputs[found[1]], "".join(body)))
        data = _INPUT.sub(lambda found: json.dumps(inputs[found[1]]), "".join(body))
        if kind == "tool":
            return self._use_tool(target, json.loads(data))
        return self._api.request(kind, path, content=data).raise_for_status().text

    def _run(self, words: list[str]) -> str:
        environment = self.node.environment | {"AGGREGATOR_SOCKET": str(self.node.socket)}
        done = subprocess.run(
            command(self.node, *words), env=environment, capture_output=True, text=True, check=False
        )
        is_verdict = words[0] in ("doctor", "status") or "check" in words
        assert done.returncode == 0 or (is_verdict and done.stdout), (words, done.stderr)
        return done.stdout

    def _browse(self, path: str, form: str) -> str:
        if form:
            answer = self._page.post(
                path, content=f"{form}&form={self._form}", headers={"origin": str(self._page.base_url)}
            )
            assert answer.is_redirect, answer.text
            return ""
        text = self._page.get(path).raise_for_status().text
        self._form = found[1] if (found := re.search(r'name="form" value="(.*?)"', text)) else self._form
        return text

    def _use_tool(self, name: str, arguments: object) -> str:
        request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call"}
        request["params"] = {"name": name, "arguments": arguments}
        headers = {"authorization": f"Bearer {self._token}", "accept": "application/json"}
        result = (
            self._page.post("/mcp", json=request, headers=headers).raise_for_status().json()["result"]
        )
        text = result["content"][0]["text"]
        assert not result.get("isError") or "Deploy the fix first" in text, text
        return text

    def _read_cpu(self) -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        return cpu(self.node) + cpu(self._web) + commands.ru_utime + commands.ru_stime


def wait_until_rested(node: DaemonProcess) -> None:
    before = -QUIET
    while cpu(node) - before > 0.05 * QUIET:
        before = cpu(node)
        time.sleep(QUIET)


@contextmanager
def serve(errors: int, pasts: Path | None = None) -> Generator[Caller]:
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        settings = SETTINGS.format(stack.enter_context(started()).url, NO_TICKS)
        node = DaemonProcess(directory, settings, config=CONFIG)
        subprocess.run(command(node, "init"), env=node.environment, capture_output=True, check=True)
        if pasts:
            shutil.copytree(pasts / str(errors), node.database.parent, dirs_exist_ok=True)
        else:
            trio.run(past.fill, node.database.parent, errors)
        wait_until_rested(stack.enter_context(node))
        yield Caller(node, stack)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--errors", type=int, nargs="+", default=[200, 100_000])
    parser.add_argument("--rounds", type=int, default=4, choices=range(2, 6))
    parser.add_argument("--only", default="", help="only the calls that match this regular expression")
    parser.add_argument("--seed", type=int, default=1, help="of the inputs")
    parser.add_argument("--pasts", type=Path, help="copy the state of N errors from PASTS/N")
    given = parser.parse_args()
    assert not list_forgotten(), list_forgotten()
    failures: list[str] = []
    for errors in given.errors:
        with serve(errors, given.pasts) as caller:
            draw = random.Random(given.seed)
            rounds = [draw_inputs(caller.node, draw) for _ in range(given.rounds)]
            print(f"\n  first   later  {errors:,} errors")
            calls = [each for each in list_calls() if re.search(given.only, each)]
            for call in calls:
                try:
                    first, *later = (caller.measure(call, inputs) for inputs in rounds)
                except (AssertionError, httpx.HTTPStatusError) as error:
                    failures.append(f"{call}: {error}")
                    continue
                print(f"{first:7.2f} {statistics.median(later):7.2f}  {call}", flush=True)
    assert not failures, "\n".join(failures)


if __name__ == "__main__":
    main()
