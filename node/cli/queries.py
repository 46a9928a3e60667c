"""Verbs that ask the node: status, errors, show, bundles, issues, machines, leader and stats."""

import sys
from collections.abc import Sequence
from typing import Any

from aggregator.counts.affected import users
from aggregator.reason import Reason
from aggregator.text import plural
from node.api.schemas import Detail, ErrorFilter, ErrorRow, Leading, Runner, Stats, Status
from node.cli.command import Answer, Cli
from node.cli.tables import BOLD, NAME, ago, fields, literal, paint, safe, table, why

SHOWN = 50  # errors on a terminal without --limit
LOG_LINES = 10  # that `show` prints
SHORT_REASONS = {
    Reason.DUE.name: "due",
    Reason.FILING_OFF.name: "issues off",
    Reason.NO_ROUTE.name: "no repository",
    Reason.NO_TOKEN.name: "no token",
    Reason.BAD_CREDENTIALS.name: "bad token",
    Reason.CAP_REACHED.name: "limit reached",
    Reason.DROPPED.name: "forgotten",
    Reason.NOT_PLANNED.name: "not planned",
    Reason.GONE.name: "issue deleted",
}
MACHINE_STATES = {
    "self": "this machine",
    "here": "online",
    "away": "offline",
    "left": "stopped",
    "unknown": "not seen yet",
}
TURN_ON = "aggregator enable --github-repo OWNER/REPOSITORY"


def status(cli: Cli) -> Answer:
    found = cli.node.status()
    return Answer(found, lambda _: status_text(found, str(cli.loaded.config.bundle.lookback)))


def status_text(status: Status, lookback: str) -> str:
    """First whether it works, how many errors there are, and what is wrong. Then the settings."""
    problems = problems_in(status)
    if status.storage:
        head = paint("This machine is not counting errors.", "1;31")
    elif problems:
        head = paint("Working, but something needs your attention. To fix it: aggregator doctor", "1;33")
    else:
        head = paint("Working.", "1;32")
    due = f", {status.filing.pending:,} without an issue yet" if status.filing.pending else ""
    own = status.machines.get(status.node, "this one")
    others = (
        f"and {plural(len(status.peers), 'other')}"
        if status.peers
        else f"(to add one: aggregator {'invite' if status.gossip else 'init'})"
    )
    parts = [
        "\n".join([head, *(f"! {safe(each)}" for each in problems)]),
        fields(
            [
                ("Errors", f"{status.errors:,} in the last {lookback}{due}"),
                ("Issues", issues_text(status)),
                ("Machines", f"{own} {others}"),
            ]
        ),
        fields(
            [
                ("Enabled", status.enabled),
                ("Configured", status.configured),
                ("Repository", status.repository),
                ("GitHub Token", status.github_token.source or "not found"),
                ("Auto-create issues", status.auto_create_issues),
                ("Max log lines", status.max_log_lines),
                ("Issue labels", status.issue_labels),
                ("Configuration", " or ".join(status.config_files)),
            ]
        ),
    ]
    return "\n\n".join(parts)


def problems_in(status: Status) -> list[str]:
    """Texts about everything that needs a person."""
    found = [status.storage] if status.storage else []
    found += status.warnings
    found += [
        f"cannot create issues in {repository}: {why(reason)}"
        for repository, reason in status.filing.trouble.items()
    ]
    found += [
        f"{each.about or 'a program'} {each.found}. To fix it: {each.mend}" for each in status.losses
    ]
    if status.told_to_wait:
        found.append(f"programs have to wait ({safe(status.told_to_wait)}); they will retry")
    return found


def issues_text(status: Status) -> str:
    if Reason.STOPPED.value in status.warnings:
        return "stopped; to continue: aggregator panic --end"
    names = [f"{status.machines.get(peer, peer)} for {name}" for name, peer in status.leader.items()]
    if names:
        off = "paused on this machine" if status.filing.paused else "off on this machine"
        return f"{'on' if status.filing.enabled else off}; created by {', '.join(names)}"
    if status.filing.paused:
        return "paused; to continue: aggregator resume"
    if not status.filing.enabled:
        return f"off; to create them: {TURN_ON}"
    if status.filing.candidates and not status.settled:
        return "on; looking for other machines first, which takes up to two minutes"
    return "on, but no machine can create them; to see why: aggregator leader"


def errors(
    cli: Cli,
    state: str = "",
    service: str = "",
    environment: str = "",
    severity: str = "",
    limit: int = 0,
) -> Answer:
    shown = limit or (SHOWN if sys.stdout.isatty() else 0)
    wanted = ErrorFilter(
        state=state, service=service, environment=environment, severity=severity, limit=shown
    )
    found = cli.node.errors(wanted)
    more = "\nThere may be more. To see them, add --limit 1000" if len(found) == shown != limit else ""
    return Answer(found, lambda _: errors_table(found) + more)


def errors_table(found: Sequence[ErrorRow]) -> str:
    columns = ("ERROR", "TIMES", "LAST SEEN", "STATE", "TITLE")
    rows = [
        (row.signature[:NAME], row.count, ago(row.last_seen), state_text(row), row.title)
        for row in found
    ]
    return table(columns, rows, "No errors.", [row.severity for row in found])


def state_text(row: ErrorRow) -> str:
    """The state of an error in a few characters. `aggregator show` has the whole reason."""
    if row.state == "filed" and row.issues:
        return f"issue {', '.join(f'#{issue.number}' for issue in row.issues)}"
    if row.reason == Reason.BELOW_THRESHOLD.name:
        return f"{row.count} of {row.threshold}"
    return SHORT_REASONS.get(row.reason, row.state)


def reason_text(row: ErrorRow) -> str:
    """The state of an error, and why it has that state."""
    state, reason = state_text(row), why(row.reason)
    return reason if reason.startswith(state) else f"{state}: {reason}"


def show(cli: Cli, name: str) -> Answer:
    return Answer(cli.node.show(name), detail_text)


def detail_text(detail: Detail) -> str:
    import msgspec

    from aggregator.records.record import ErrorRecord
    from aggregator.records.traceback_text import request_and_task, trace

    parts = [error_text(row) for row in detail.errors]
    links = [
        ("Merged with", detail.joined),
        ("Similar", detail.related),
        ("Muted", mute_text(detail.mute)),
    ]
    if any(value for _, value in links):
        parts.append(fields((name, value) for name, value in links if value))
    if detail.records:  # --json shows all of them
        record = msgspec.convert(detail.records[0], ErrorRecord)
        lines = trace(record).splitlines() or [f"{record.type_name}: {record.message}"]
        parts.append("\n".join(map(safe, lines)))
        if record.logs:
            logs = map(safe, record.logs[-LOG_LINES:])
            parts.append("\n".join([paint("Log", BOLD), *logs]))
        # as literals, because a process id is not a count
        context = record.context | request_and_task(record)
        parts.append(fields((key, literal(value)) for key, value in context.items() if key != "env"))
    return "\n\n".join(parts)


def mute_text(mute: dict[str, Any] | None) -> str:
    """Until when an error is muted; empty if it is not."""
    match mute:
        case None:
            return ""
        case {"until": "rate", "count": count}:
            return f"until it occurs more than {count:,} times in 15 minutes"
        case {"until": "release", "release": name} | {"until": "environment", "environment": name}:
            return f"until it occurs in {name}"
        case _:
            return "forever"


def error_text(row: ErrorRow) -> str:
    return fields(
        [
            ("Error", row.signature),
            ("Title", row.title),
            ("Severity", row.severity),
            (
                "Times",
                f"{row.count:,} recently, {row.total:,} in total; threshold {row.threshold:,}",
            ),
            ("Seen", f"first {ago(row.first_seen)}, last {ago(row.last_seen)}"),
            ("Machines", row.machines),
            ("Services", row.services),
            ("Releases", row.releases),
            *([("Environments", row.environments)] if row.environments else []),
            *([("Affected", users(row.affected))] if row.affected else []),
            ("State", reason_text(row)),
            ("Issue", [issue.url for issue in row.issues]),
        ]
    )


def bundles(cli: Cli) -> Answer:
    found = cli.node.bundles()
    columns = ("ERROR", "TIMES", "DUE SINCE", "REASON", "TITLE")
    rows: list[tuple[object, ...]] = []
    for row in found:
        reason = (
            "next run" if row.reason == Reason.DUE.name else SHORT_REASONS.get(row.reason, row.state)
        )
        rows.append((row.group[:NAME], row.count, ago(row.due_since), reason, row.title))
    severities = [row.severity for row in found]
    return Answer(
        found, lambda _: table(columns, rows, "No errors are waiting for an issue.", severities)
    )


def issues(cli: Cli) -> Answer:
    found = cli.node.issues()
    columns = ("ISSUE", "TIMES", "LAST SEEN", "TITLE")
    rows = [
        (f"{row.repository}#{row.number}", row.count, ago(row.last_seen), row.title) for row in found
    ]
    return Answer(found, lambda _: table(columns, rows, "No issues."))


def stats(cli: Cli) -> Answer:
    return Answer(cli.node.stats(), stats_text)


def stats_text(found: Stats) -> str:
    counts = fields(
        [
            ("Errors", f"{found.signatures:,}, which occurred {found.occurrences:,} times"),
            ("By severity", found.by_severity),
            ("By service", found.by_service),
            ("Decisions", found.actions),
        ]
    )
    return f"{counts}\n\n{errors_table(found.top)}"


def machines(cli: Cli) -> Answer:
    found = cli.node.peers()
    columns = ("MACHINE", "ID", "STATE", "LAST SEEN", "VERSION", "REMARK")
    rows: list[tuple[str, ...]] = []
    for row in found:
        is_behind = row.state == "here" and not row.settled
        remark = why(row.reason) or ("is catching up" if is_behind else "")
        state = MACHINE_STATES.get(row.state, row.state)
        rows.append((row.machine, row.peer[-6:], state, ago(row.last_seen), row.version, remark))
    return Answer(found, lambda _: table(columns, rows, "No machines."))


def leader(cli: Cli) -> Answer:
    found = cli.node.leader()
    none = f"Issues are off or paused, or no repository is configured.\nTo create issues: {TURN_ON}"
    return Answer(found, lambda _: "\n\n".join(map(leading_text, found)) or none)


def leading_text(each: Leading) -> str:
    names = {runner.peer: runner.machine for runner in each.runners}
    creator = names.get(each.leader) or each.leader or "no machine"
    rows = [(runner.machine, turn_text(runner)) for runner in each.runners]
    head = paint(safe(f"{each.repository}: {creator} creates the issues"), BOLD)
    return f"{head}\n{table(('MACHINE', 'CREATES ISSUES'), rows, 'No known machines.')}"


def turn_text(runner: Runner) -> str:
    """When a machine creates issues, or why it does not."""
    if runner.rank is None:
        return f"no: {MACHINE_STATES.get(runner.reason) or why(runner.reason) or 'is catching up'}"
    return "if those above are down" if runner.rank else "now"
