"""`aggregator doctor --live`: ask for consent, run the check of `node/ops/live`, and print its results."""

import secrets
import sys
import textwrap
import time
from collections import Counter
from contextlib import closing, suppress
from typing import TextIO

import msgspec
import trio

from aggregator import __version__
from node.api.words.answers import safe
from node.cli.command import DONE, PROBLEM, Answer, Cli, Problem, Usage
from node.cli.github_access import find_access
from node.cli.tables import paint
from node.config.typed import clean_repository
from node.github.access import GitHub
from node.github.repository import NAME
from node.github.transcript import Exchange
from node.ops.live.run import LiveCheck, StepResult
from node.ops.live.scratch import DUPLICATE, ISSUE, LABEL, Scratch

STYLES = {"passed": "32", "failed": "1;31", "skipped": "33"}
WIDTH, INDENT = 80, " " * 9
EXAMPLE = "aggregator doctor --live OWNER/SCRATCH"


class LiveReport(msgspec.Struct, frozen=True):
    version: str
    site: str
    repository: str
    token_kind: str
    seconds: float
    interrupted: bool
    steps: list[StepResult]
    refs_left: list[str]  # that may still exist
    issue_left: str  # the title of both issues, if one may still be open


def doctor_live(cli: Cli, repository: str | None, *, yes: bool, offline: bool) -> Answer:
    if repository is None:
        raise Usage(f"--yes needs --live: {EXAMPLE} --yes")
    if offline:
        raise Usage("--live contacts GitHub: leave out --offline")
    config = cli.loaded.config.github
    name = clean_repository(repository.strip().removeprefix(f"{config.site}/"))
    if not NAME.fullmatch(name):
        raise Usage(f"--live needs a repository on {config.site}: {EXAMPLE}")
    github = trio.run(connect, cli, name)
    scratch = Scratch(github, name, secrets.token_hex(4), config.write_interval)
    print_note(plan_text(scratch, config.site))
    if not yes:
        ask_consent()

    def on_result(result: StepResult) -> None:
        if not cli.as_json:
            print_safely(result_text(result), sys.stdout)

    check, began = LiveCheck(scratch, on_result, print_note), time.monotonic()
    with closing(github.client):
        trio.run(check.run)
    report = LiveReport(
        version=__version__,
        site=config.site,
        repository=name,
        token_kind=github.client.token.kind.value,
        seconds=round(time.monotonic() - began, 3),
        interrupted=bool(check.signal),
        steps=check.results,
        refs_left=sorted(scratch.written - {ISSUE, DUPLICATE}),
        issue_left=scratch.title if scratch.written & {ISSUE, DUPLICATE} else "",
    )
    code = PROBLEM if any(each.state == "failed" for each in report.steps) else DONE
    return Answer(report, summary_text, 128 + check.signal if check.signal else code)


async def connect(cli: Cli, name: str) -> GitHub:
    """Makes no request. The repository may be public, because the check writes nothing about any error."""
    access = await find_access(cli)
    if access.github is None:
        raise Problem(
            access.token_trouble or "no GitHub token was found: set GITHUB_TOKEN, or run `gh auth login`"
        )
    return GitHub(access.github.client, access.github.clock, public=lambda: [name])


def plan_text(scratch: Scratch, site: str) -> str:
    return f"""This check writes to {site}/{scratch.name}:
  - the ref {scratch.claim_ref}
  - the tag {scratch.tag} on the commit of that ref
  - an issue with one comment and the label {LABEL}
  - a second issue, which it closes as a duplicate of the first
  - the branch {scratch.branch} with one new file
  - a draft pull request from that branch
  - the branch {scratch.older_branch} on an older commit
It removes the ref, the tag and the branches. The label, the closed issues and
the closed draft stay. Watchers get notifications, and workflows may start.
The token comes from: {scratch.github.client.token.source}
"""


def ask_consent() -> None:
    print("Continue? [y/N] ", end="", file=sys.stderr, flush=True)
    answer = sys.stdin.buffer.readline(WIDTH) if sys.stdin else b""
    print_note("")
    if not answer:
        raise Usage("no answer, so nothing was written. To run without asking, add --yes")
    if answer.strip().lower() not in (b"y", b"yes"):
        raise Problem("cancelled; nothing was written")


def print_note(text: str) -> None:
    print_safely(text, sys.stderr)


def print_safely(text: str, file: TextIO) -> None:
    """Ctrl-C also ends a `| tee`, and the clean-up must go on without it."""
    with suppress(OSError):
        print(text, file=file, flush=True)


def result_text(result: StepResult) -> str:
    state = paint(result.state.ljust(len(INDENT)), STYLES[result.state])
    row = f"{result.step:<29}{result.seconds:5.1f} s"
    if not result.found:
        return state + row
    if result.state != "failed" and len(f"{INDENT}{row}  {result.found}") <= WIDTH:
        return f"{state}{row}  {safe(result.found)}"
    lines = textwrap.wrap(result.found, WIDTH - len(INDENT), break_on_hyphens=False)
    lines += textwrap.wrap(result.mend, WIDTH - len(INDENT), break_on_hyphens=False)
    lines += [line for each in result.exchanges for line in exchange_lines(each)]
    return "\n".join([state + row, *(INDENT + safe(line) for line in lines)])


def exchange_lines(exchange: Exchange) -> list[str]:
    """Not wrapped, so that a copy is exact."""

    def side(mark: str, first: str, headers: dict[str, str], body: str) -> list[str]:
        lines = [first, *(f"{name}: {value}" for name, value in headers.items()), body]
        return [f"{mark} {line}" for line in lines if line]

    return [
        *side(">", f"{exchange.method} {exchange.path}", exchange.request_headers, exchange.request),
        *side("<", str(exchange.status or "no answer"), exchange.answer_headers, exchange.answer),
    ]


def summary_text(report: LiveReport) -> str:
    states = Counter[str](each.state for each in report.steps)
    counts = ", ".join(f"{states[state]} {state}" for state in STYLES)
    lines = ["", f"{'Interrupted: ' if report.interrupted else ''}{counts} in {report.seconds:.0f} s."]
    if failed := [each.step for each in report.steps if each.state == "failed"]:
        lines += textwrap.wrap(f"Failed: {', '.join(failed)}.", WIDTH)
        lines.append(f"aggregator {report.version}, {report.site}, {report.token_kind}")
    if report.refs_left:
        lines.append("Refs may be left. To remove them, run in a clone of the repository:")
        lines += [f"  git push origin :{ref}" for ref in report.refs_left]
    else:
        lines.append("No ref is left.")
    if report.issue_left:
        lines.append(f'If an issue "{report.issue_left}" is open, close it.')
    return "\n".join(lines)
