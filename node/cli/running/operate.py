"""Verbs that run the node, tell it to act, or decide something for the whole fleet."""

import contextlib
import re
import time
from collections.abc import Sequence

from aggregator.text import plural
from aggregator.times import BadTimeError, seconds_until
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.errors import Listed
from node.api.schemas.fleet import Ban, Banned, Rotate, Rotated
from node.api.schemas.issues import Planned, Summary
from node.api.schemas.status import Notified, Reloaded
from node.api.words.answers import count_text, mute_text, muted_text, name_machines
from node.cli.command import DONE, PROBLEM, Answer, Cli, Problem, Usage, become_owner
from node.cli.fleet.status import problem_text
from node.cli.tables import NAME, fields, safe, table, why, wrap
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
    if summary.reason and (summary.waiting or summary.refused):
        lines.append(f"no issue was created: {why(summary.reason)}")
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
        lines.append(f"and {more:,} more: aggregator errors --state new")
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
    pairs.append(("Sent", f"{state.sent:,}, {state.failed:,} failed, {state.waiting:,} waiting"))
    if state.dropped:
        pairs.append(("Dropped", f"{state.dropped:,}, because too many were waiting"))
    if state.trouble:
        pairs.append(("Problem", state.trouble))
    pairs += [(f"Last {each.target}", each.trouble or "arrived") for each in state.last]
    return fields(pairs)


# Verbs that decide something for the whole fleet, about an error or a machine.


EFFECTS = {
    "mute": "{0} is muted{until} and gets no issue. To undo this: aggregator unmute {0}",
    "unmute": "{0} may get an issue again.",
    "forget": "{0} must reach its threshold again to get an issue.",
    "refile": "{0} will get a new issue soon.",
    "merge": "The two errors are now merged. To undo this: aggregator split {0}",
    "split": "{0} is a separate error again.",
    "approve": "The node will propose the fix as soon as its limits allow it.",
    "reset": "The node will look for fixes again.",
}
EFFECTS_ON_MANY = {
    "mute": "{count} errors are muted{until}. To undo this: aggregator unmute",
    "unmute": "{count} errors may get an issue again.",
    "forget": "{count} errors must reach their threshold again to get an issue.",
    "merge": "The errors are now merged. To undo this: aggregator split {0}",
}


def decide(
    cli: Cli,
    action: str,
    name: str,
    other: str = "",
    until_rate: int = 0,
    until_release: str = "",
    until_environment: str = "",
    duration: str | None = None,
    further: Sequence[str] = (),
) -> Answer:
    """Runs each verb of `EFFECTS`."""
    ends = {"rate": until_rate, "release": until_release, "environment": until_environment}
    given = [name for name, value in ends.items() if value]
    if len(given) > 1:
        raise Usage(f"give only one of {', '.join(f'--until-{name}' for name in given)}")
    if given and duration:
        raise Usage(f"give only one of --for, --until-{given[0]}")
    try:
        seconds = 0.0 if duration is None else seconds_until(duration, time.time())
    except BadTimeError as error:
        raise Usage(f"--for, --until: {error}") from None
    request = DecisionRequest(
        action=action,
        subject=name,
        other=other,
        further=list(further),
        until=given[0] if given else "time" if seconds else "forever",
        seconds=seconds,
        count=until_rate,
        release=until_release,
        environment=until_environment,
    )
    decided = cli.node.decide(request)
    count, until = len(decided.decisions), f" {mute_text(decided.value)}" if seconds else ""
    effects = EFFECTS_ON_MANY if further and count > 1 else EFFECTS
    return Answer(decided, effects[action].format(decided.subject[:NAME], count=count, until=until))


def ban(cli: Cli, name: str, lift: bool = False) -> Answer:
    return Answer(cli.node.ban(Ban(subject=name, lift=lift)), banned_text)


def banned_text(banned: Banned) -> str:
    names = safe(name_machines(banned.machines)) if banned.machines else banned.subject
    if banned.members and banned.subject not in banned.members:
        names += f" (all machines of the invitation {banned.subject[-8:]})"
    if not banned.since:
        return f"No longer banned: {names}"
    unknown = (
        "" if banned.members else "No known machine has this ID or invitation, so check it for typos.\n"
    )
    return (  # the name of a light machine expires, so the command has the ID
        f"Banned: {names}\n{unknown}"
        "Banned machines keep the network key; to replace it: aggregator rotate-key\n"
        f"To undo the ban: aggregator ban --lift {banned.subject[-8:]}"
    )


def rotate_key(cli: Cli, now: bool = False) -> Answer:
    rotated = cli.node.rotate_key(Rotate(now=now))
    return Answer(rotated, rotated_text(rotated, now))


def rotated_text(rotated: Rotated, now: bool) -> str:
    lines = [f"All machines switch to network key {rotated.generation} at {rotated.starts}."]
    if rotated.unconfirmed:
        lines.append("These machines have not confirmed the new key:")
        for name, peer in zip(rotated.machines, rotated.unconfirmed, strict=True):
            lines.append(f"  {name} ({peer})")
        if now:
            lines.append("Machines that are not connected need a new invitation (aggregator invite).")
        else:
            lines.append(
                "Start their nodes before the switch. Otherwise they need a new invitation (aggregator invite)."
            )
    if now:
        lines.append("All light nodes are locked out, and earlier invitations no longer work.")
        lines.append("Give each worker and image a new invitation (aggregator invite --light).")
    else:
        lines.append("Earlier invitations then stop working. Images, and light nodes that are offline")
        lines.append("until then, need a new invitation (aggregator invite --light).")
    return "\n".join(lines)
