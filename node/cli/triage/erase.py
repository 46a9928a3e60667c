"""The verb erase: it shows what it will delete, asks, and says what remains."""

import sys
import textwrap
from collections.abc import Sequence

from msgspec.structs import replace

from aggregator.base.text import join_with_and, plural
from node.api.schemas.erase import Erased, EraseRequest
from node.api.words.answers import NAME, safe
from node.cli.command import DONE, PROBLEM, Answer, Cli, Problem, Usage
from node.cli.tables import table

NAMED = 20  # machines in one sentence


def erase(
    cli: Cli,
    names: Sequence[str] = (),
    service: Sequence[str] = (),
    all: bool = False,
    yes: bool = False,
    dry_run: bool = False,
) -> Answer:
    if bool(names) + len(service) + all != 1 or "" in service:
        raise Usage("name either errors, or one --service NAME, or --all")
    request = EraseRequest(errors=list(names), service="".join(service), all=all)
    plan = cli.node.erase(replace(request, dry_run=True))
    text = plan_text(plan, request)
    if dry_run:
        parts = [text, *describe_machines(plan), *describe_rest(plan)]
        return Answer(plan, "\n\n".join([*parts, "Nothing was changed, because of --dry-run."]))
    print(text, *([] if yes else describe_machines(plan)), sep="\n\n", end="\n\n", file=sys.stderr)
    if not yes:
        confirm()
    done = cli.node.erase(request)
    return Answer(done, done_text, PROBLEM if done.unfinished else DONE)


def confirm() -> None:
    if not sys.stdin or not sys.stdin.isatty():
        raise Usage("nothing was erased, because there is no terminal to ask: add --yes")
    print("Erase them? This cannot be undone. [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Problem("nothing was erased")


def plan_text(plan: Erased, request: EraseRequest) -> str:
    subject = f"the service {request.service}" if request.service else plural(plan.errors, "error")
    parts = [
        fill(
            f"This erases the stored occurrences of {'all errors' if request.all else subject} up to now"
            f"{', on every machine' if plan.in_fleet else ''}: messages, stack traces, log lines and context."
        )
    ]
    if rows := [(name[:NAME], title) for name, title in plan.titles.items()]:
        more = plan.errors - len(rows)
        parts.append(table(("ERROR", "TITLE"), rows, "") + (f"\nand {more:,} more" if more else ""))
    if plan.upgrade_copies or plan.in_fleet:
        warning = (
            f"Warning: {'each' if plan.in_fleet else 'this'} machine also deletes the copies of its database that "
            "upgrades have made. This prevents going back to the earlier release."
        )
        parts.append(fill(warning, plan.upgrade_copies))
    return "\n\n".join(parts)


def done_text(done: Erased) -> str:
    if done.unfinished:
        result = f"The order stands, and the node keeps trying to clean its files. {done.unfinished}"
    else:
        others = " Full nodes that are online follow now." if done.in_fleet else ""
        result = (
            f"Erased the occurrences from the files of this machine.{others} "
            "New occurrences are stored as usual."
        )
    return "\n\n".join([fill(result), *describe_machines(done), *describe_rest(done)])


def describe_machines(erased: Erased) -> list[str]:
    lines: list[str] = []
    if erased.too_old:
        lines.append(
            f"Too old to obey: {name_some(erased.too_old)}. The occurrences stay there until you upgrade."
        )
    if erased.absent:
        lines.append(
            f"Offline: {name_some(erased.absent)}. A machine obeys when it returns with this release or a later one."
        )
    if erased.light:
        lines.append(
            f"{plural(erased.light, 'light node')} will obey with the next call: within 15 minutes, or on return."
        )
    return ["\n".join(map(fill, lines))] if lines else []


def describe_rest(erased: Erased) -> list[str]:
    lists = {
        "These issues may quote the occurrences. Edit or delete them on GitHub:": [
            each.url for each in erased.issues
        ],
        "These pull requests may quote them:": [each.url for each in erased.pulls],
        "These files may contain occurrences, too. Delete them yourself:": erased.other_files,
    }
    parts = [fill(text, items) for text, items in lists.items() if items]
    return [*parts, "Counts, titles, chat messages and GitHub's history of edits remain."]


def name_some(machines: list[str]) -> str:
    more = [f"{len(machines) - NAMED:,} more (--json lists all)"] if len(machines) > NAMED else []
    return join_with_and(machines[:NAMED] + more)


def fill(text: str, items: Sequence[str] = ()) -> str:
    lines = textwrap.wrap(safe(text), 80, break_on_hyphens=False, break_long_words=False)
    return "\n".join([*lines, *(f"  {safe(each)}" for each in items)])
