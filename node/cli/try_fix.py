"""`aggregator pulls try`: the fix that an error would get, or why it gets none. Nothing is written."""

import codecs
import logging
import re
import shutil
import sys
import tempfile
import textwrap
from collections.abc import Iterable, Iterator
from difflib import unified_diff
from functools import partial
from pathlib import Path
from shlex import quote

import msgspec
import structlog
import trio

from aggregator.ci.facts import read_facts
from aggregator.github import Failure
from aggregator.pulls.calls import Head, ReadHead
from aggregator.pulls.fix import Change, Checkout, Fix
from aggregator.pulls.fixers import search_fix
from aggregator.pulls.fixers.engine import Evidence
from aggregator.pulls.propose import NO_SAMPLE, why_wrong
from aggregator.pulls.suggest import suggest_check
from aggregator.records.record import BadRecord, ErrorRecord, decode, parse_traceback
from aggregator.redact import redact_text
from aggregator.text import escape_controls, restore
from node import sandbox
from node.cli.command import Answer, Cli, Problem, Usage
from node.cli.preview import LINE_BYTES
from node.cli.role import require_full_node
from node.clock import SystemClock
from node.config import SetupError
from node.config.live import LiveSettings, policy_of
from node.jobs.fixing import Files, Fixing, Workshop
from node.sandbox.check import read_contents
from node.sandbox.folder import pack_folder, read_history

WORKSHOP = Workshop(sandbox.read_checkout, search_fix, sandbox.check, sandbox.SandboxError)
LINE = re.compile(r"[^\n]*\n|[^\n]+")


class Found(msgspec.Struct, frozen=True):
    fixer: str
    diff: str


class Tried(msgspec.Struct, frozen=True):
    fix: Found | None
    reason: str  # for the fix, or why there is none


def try_fix(cli: Cli, name: str = "", checkout: str = "", no_check: bool = False) -> Answer:
    if not name and (not checkout or sys.stdin.isatty()):
        raise Usage(
            "name an error from `aggregator errors`, or give --checkout DIR and a record on standard input"
        )
    if checkout and not Path(checkout).is_dir():
        raise Usage(f"--checkout: {checkout} is not a directory; give the folder of the repository")
    if name:
        if not checkout:
            require_full_node(cli)
        detail = cli.node.show(name)
        if not detail.records:
            return Answer(Tried(None, NO_SAMPLE), tried_text)
        record, repository = msgspec.convert(detail.records[0], ErrorRecord), detail.repository
    else:
        record = read_record()
        repository = policy_of(cli.loaded.config).repository_of(record.service)
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))

    async def run(archive: Path) -> Tried:
        fixing = Fixing(
            WORKSHOP, cli.loaded.config.pulls, cli.environment, repository, archive, cli.places.directory
        )
        try:
            files = await (
                open_folder(fixing, Path(checkout), record) if checkout else download(fixing, cli)
            )
            if not cli.as_json:
                print_suggestion(fixing, files)
            return await attempt(fixing, record, files, no_check)
        except (sandbox.SandboxError, SetupError) as error:
            return Tried(None, str(error))
        except Failure as failure:
            raise Problem(
                f"cannot read {repository}: {failure}. To use a clone, add --checkout DIR"
            ) from None

    with tempfile.TemporaryDirectory() as folder:
        return Answer(trio.run(run, Path(folder, "repository.tar.gz")), tried_text)


def read_record() -> ErrorRecord:
    """Standard input has a record as JSON, or the output of a crash."""
    data = sys.stdin.buffer.read(LINE_BYTES + 1)
    if len(data) > LINE_BYTES:
        raise Usage(f"standard input has more than {LINE_BYTES:,} bytes: send one record")
    is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    text = data.decode("utf-16" if is_wide else "utf-8-sig", "replace").replace("\r\n", "\n").strip()
    if not text:
        raise Usage("standard input is empty: send one record as JSON, or a stack trace")
    if text.startswith("{"):
        try:
            return decode(text.encode(), json=True)
        except BadRecord as error:
            raise Usage(f"standard input must have one record: {redact_text(str(error))}") from None
    if trace := parse_traceback(text):
        message, *messages = trace.messages
        return ErrorRecord(message=message, messages=messages, exceptions=trace.exceptions).cut()
    if text.startswith("Error: "):  # Node, without frames
        return ErrorRecord(type="Error", message=text.removeprefix("Error: ")).cut()
    raise Usage('standard input is neither a stack trace nor a record, such as {"message": "..."}')


async def open_folder(fixing: Fixing, folder: Path, record: ErrorRecord) -> Files:
    await trio.to_thread.run_sync(pack_folder, folder, fixing.archive)
    job = read_facts(record)  # the user chose the folder, so it counts as the branch of the job
    head = Head(job.branch if job else "", "")
    return await fixing.read_files(
        head, lambda path: trio.to_thread.run_sync(read_history, folder, path)
    )


async def download(fixing: Fixing, cli: Cli) -> Files:
    from node.github.access import GitHubAccess  # slow to import

    if not fixing.repository:
        raise Problem("the error has no repository: add --checkout DIR, or set github.repository")
    access = GitHubAccess(LiveSettings(cli.loaded, cli.environment), SystemClock())
    await access.find_token()
    if (github := access.github) is None:
        trouble = access.token_trouble or "this user has no GitHub token"
        raise Problem(
            f"{trouble}: set GITHUB_TOKEN, or add --checkout DIR with a clone of {fixing.repository}"
        )
    head = await github.perform(ReadHead(fixing.repository))
    await github.download_archive(fixing.repository, head.sha, fixing.archive)
    return await fixing.read_files(head, partial(github.read_history, fixing.repository, head.sha))


def print_suggestion(fixing: Fixing, files: Files) -> None:
    if not fixing.extra and (line := suggest_check(files.checkout.files)):
        command = (
            f"aggregator config set pulls.checks.{fixing.repository or 'OWNER/REPOSITORY'} {quote(line)}"
        )
        print(
            f"To run the project's tests with every fix:\n  {escape_controls(command)}\n",
            file=sys.stderr,
        )


async def attempt(fixing: Fixing, record: ErrorRecord, files: Files, no_check: bool) -> Tried:
    fix, why = await fixing.find(record, files)
    if fix is None:
        return Tried(None, why)
    if no_check and fix.resolver and not fix.changes:
        return Tried(
            None, "only the sandbox can find out whether a release removed the name: omit --no-check"
        )
    if no_check:
        changes, notes = fix.changes, describe_unchecked(fix)
    else:
        if sys.stderr.isatty():
            print(f"Checking the fix of {fix.fixer} in the sandbox ...", file=sys.stderr)
        checked = await fixing.check(fix)
        if second := fixing.plan_second_fix(Evidence(record), files, fix, checked):
            fix, checked = second, await fixing.check(second)
        if why := why_wrong(checked):
            return Tried(None, restore(why))
        passed = "The check fails without the change, and passes with it." if fix.check else ""
        changes, notes = checked.changes, (checked.explanation, passed, *checked.notes)
    diff = "".join(write_diff(changes, files.checkout, fixing.archive))
    return Tried(Found(fix.fixer, diff), " ".join(filter(None, (fix.reason, *notes))))


def describe_unchecked(fix: Fix) -> tuple[str, ...]:
    lacking = "The diff lacks what tools write in the sandbox, such as lock files."
    other = "The check may choose another version."
    unchecked = "Nothing was checked, and no code of the project was run."
    return fix.origin, unchecked, other if fix.resolver else "", lacking if fix.edit else ""


def write_diff(changes: Iterable[Change], checkout: Checkout, archive: Path) -> Iterator[str]:
    """The lines of a patch for `git apply`."""
    changes = sorted(changes, key=lambda change: change.path)
    old = read_contents(archive, {change.path for change in changes})
    for change in changes:
        path = change.path
        before, after = (
            "100755" if each else "100644" for each in (path in checkout.executable, change.executable)
        )
        yield f"diff --git a/{path} b/{path}\n"
        if path not in old:
            yield f"new file mode {after}\n"
        elif before != after:
            yield f"old mode {before}\nnew mode {after}\n"
        a, b = (
            LINE.findall(each.decode(errors="replace")) for each in (old.get(path, b""), change.content)
        )
        for line in unified_diff(a, b, f"a/{path}" if path in old else "/dev/null", f"b/{path}"):
            yield line if line.endswith("\n") else f"{line}\n\\ No newline at end of file\n"


def tried_text(tried: Tried) -> str:
    text = f"{tried.fix.fixer}: {tried.reason}" if tried.fix else f"No fix, because {tried.reason}."
    diff = tried.fix.diff if tried.fix else ""
    text = escape_controls(" ".join(text.split()))
    if sys.stdout.isatty():
        width = min(shutil.get_terminal_size().columns, 100)
        text = textwrap.fill(text, width, break_on_hyphens=False, break_long_words=False)
        diff = "\n".join(escape_controls(line.expandtabs()) for line in diff.splitlines())
    return f"{text}\n\n{diff}".rstrip("\n")
