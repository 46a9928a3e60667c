"""Verbs that run the node, or tell it to act: node, bundle, reload, notify and panic."""

import contextlib
import re
import sys

from aggregator.base.reason import Reason
from aggregator.base.text import plural
from node.api.schemas.errors import Listed
from node.api.schemas.issues import Panic, Planned, Summary
from node.api.schemas.status import Notified, Reloaded
from node.api.words.answers import NAME, count_text, muted_text, safe, why
from node.cli.command import DONE, PROBLEM, Answer, Cli, Problem, Usage, become_owner
from node.cli.fleet.status import SEE_DOCTOR, problem_text
from node.cli.tables import fields, table, wrap
from node.config import ConfigError

HIDDEN = re.compile(r" ?<!--.*?-->")
TO_NOTIFY = "set notify.command or notify.webhook, or notify.chat for a chat"


def node(cli: Cli) -> int:
    from node import __main__ as foreground

    with contextlib.suppress(ConfigError):  # the node reports it, with its own exit status
        become_owner(cli.places.directory)
    return foreground.main(["--config", str(cli.config_path)] if cli.config_path else [])


def bundle(cli: Cli, now: bool = False, dry_run: bool = False) -> Answer:
    if now == dry_run:
        raise Usage("give either --now or --dry-run")
    if now and sys.stderr.isatty():
        print("Asking GitHub. Each new issue takes a few seconds ...", file=sys.stderr)
    summary = cli.node.bundle(dry_run=dry_run, fleet=True)
    return Answer(summary, summary_text, PROBLEM if summary.problems else DONE)


def summary_text(summary: Summary) -> str:
    listed = summary.listed or Listed(summary.unique, 0)
    below = f", {summary.below_threshold:,} below the threshold" if summary.below_threshold else ""
    lines = [f"{plural(listed.errors, 'error')}{below}{muted_text(listed)}"]
    if summary.dry_run:
        lines.append(f"{plural(len(summary.planned), 'issue')} would be created")
    else:
        created, updated = plural(summary.created, "issue"), plural(summary.updated, "issue")
        lines.append(
            f"{created} created, {updated} updated, {summary.waiting:,} waiting, {summary.refused:,} refused"
        )
    lines += [f"  {safe(address)}" for address in summary.issues]
    if summary.reason and (summary.waiting or summary.refused):
        lines.append(f"no issue was created: {why(summary.reason)}")
        if summary.reason == Reason.FORBIDDEN.name:  # Only GitHub's message names the cause.
            lines.append(SEE_DOCTOR)
    if summary.asked:
        lines.append(f"The issues are created by {safe(summary.asked)}.")
    lines += map(problem_text, summary.problems)
    lines += [line for each in summary.pauses for line in wrap(safe(each), 0)]
    if summary.held:
        lines += ["", held_text(summary)]
    return "\n\n".join(["\n".join(lines), *map(planned_text, summary.planned)])


def held_text(summary: Summary) -> str:
    """The errors below their threshold, each with the setting that holds it back."""
    rows = [
        (
            each.group[:NAME],
            f"{count_text(each.count, each.at_least)} of {each.threshold:,}",
            each.setting,
            each.title,
        )
        for each in summary.held
    ]
    lines = [table(("ERROR", "TIMES", "HELD BACK BY", "TITLE"), rows, "")]
    if more := summary.below_threshold - len({each.group for each in summary.held}):
        lines.append(f"and {more:,} more: aggregator errors --state below-threshold")
    return "\n".join([*lines, "For an issue without waiting: aggregator refile ERROR"])


def planned_text(plan: Planned) -> str:
    """The text of an issue, as people see it on GitHub."""
    place = plan.repository or "no repository, because none is configured"
    would = (
        f"{plan.action} an issue in {place}" if plan.action else f"write nothing now: {why(plan.reason)}"
    )
    waits = [("Waits", why(plan.reason))] if plan.state == "waiting" else []
    people = [("Assignees", plan.assignees)] if plan.assignees else []
    head = fields([("Would", would), *waits, ("Title", plan.title), ("Labels", plan.labels), *people])
    visible = HIDDEN.sub("", plan.body).split("\n")
    body = "\n".join(safe(line) if line else "" for line in visible)
    return f"{head}\n\n{body}"


def reload(cli: Cli) -> Answer:
    return Answer(cli.node.reload(), reloaded_text)


def reloaded_text(reloaded: Reloaded) -> str:
    lines: list[str] = []
    for key in reloaded.changed:
        lines.append(
            f"{key}: takes effect when the node restarts"
            if key in reloaded.restart
            else f"{key}: the node uses the new value"
        )
    if reloaded.exchanged:
        lines.append(f"token: {reloaded.token or 'no longer found'}")
    return "\n".join(lines) or "nothing has changed"


def notify(cli: Cli, test: bool = False, chat: str = "") -> Answer:
    """The exit code is 1 if the last notification did not arrive."""
    if chat and not test:
        raise Usage("--chat chooses where a test goes: add --test")
    ask = cli.node.notify if test else cli.node.notified
    state = cli.node.notify_chat(chat) if chat else ask()
    if test and not state.targets:
        raise Problem(state.trouble or f"notifications are off: {TO_NOTIFY}")
    if test and not state.last:
        raise Problem("only other machines have chats, and these have names: add --chat NAME")
    has_failed = state.trouble or any(each.trouble for each in state.last)
    return Answer(state, notified_text, PROBLEM if has_failed else DONE)


def notified_text(state: Notified) -> str:
    first, *others = [f"{name}: {where}" for name, where in state.targets.items()] or [
        f"nobody: {TO_NOTIFY}"
    ]
    pairs: list[tuple[str, object]] = [
        ("Notified", first),
        *(("", each) for each in others),
        ("Events", state.events),
    ]
    if state.digest != "off":
        pairs.append(("Digest", state.digest))
    pairs.append(("Sent", f"{state.sent:,}, {state.failed:,} failed, {state.waiting:,} waiting"))
    if state.dropped:
        pairs.append(("Dropped", f"{state.dropped:,}, because too many were waiting"))
    if state.trouble:
        pairs.append(("Problem", state.trouble))
    pairs += [(f"Last {each.target}", each.trouble or "arrived") for each in state.last]
    return fields(pairs)


# Verbs that decide something for the whole fleet, about an error or a machine.


def panic(cli: Cli, close: bool = False, end: bool = False) -> Answer:
    if close and end:
        raise Usage("use --close first, and --end when the pull requests are closed")
    done = cli.node.panic(Panic(close, end))
    closes = (
        " The fleet's pull requests are being closed, unless issues are paused or off." if close else ""
    )
    stopped = (
        f"Writing to GitHub is stopped on all machines.{closes} To continue: aggregator panic --end"
    )
    return Answer(done, "All machines may write to GitHub again." if end else stopped)
