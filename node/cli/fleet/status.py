"""Verbs about the node and its fleet: status, machines and leader."""

import sys
from collections.abc import Sequence

from aggregator.base import limits
from aggregator.base.reason import Reason
from aggregator.base.text import plural
from node.api.schemas.errors import Listed
from node.api.schemas.fleet import Leading, LightRow
from node.api.schemas.status import NOT_JOINED, UNREADABLE_SPOOL, DeliveryStatus, Status
from node.api.words.answers import (
    MACHINE_STATES,
    NAME,
    TURN_ON,
    ago,
    issues_text,
    light_remark,
    light_text,
    muted_text,
    name_machines,
    problems_in,
    release_text,
    safe,
    turn_text,
    why,
)
from node.cli.command import Answer, Cli
from node.cli.tables import BOLD, GAP, fields, paint, table, wrap

SHOWN_PROGRAMS = 8
_SHOWN_FAULTS = 5
REMEDY = "To fix it: "
SEE_DOCTOR = "For details: aggregator doctor"
TAKE_OVER = "To take over, a machine needs a token and `aggregator enable` (or `resume`)."


def status(cli: Cli, verbose: bool = False) -> Answer:
    found = cli.node.status()
    return Answer(found, lambda _: status_text(found, str(cli.loaded.config.bundle.lookback), verbose))


def status_text(status: Status, lookback: str, verbose: bool = False) -> str:
    """Say whether the node works, what is wrong, and how many errors there are. `verbose` adds the settings."""
    problems = problems_in(status)
    if status.storage:
        head = paint("This machine is not counting errors.", "1;31")
    elif problems:
        head = paint("Working, but something needs your attention.", "1;33")
    else:
        head = paint("Working.", "1;32")
    lines = [head, *map(problem_text, problems), *([SEE_DOCTOR] if status.filing.trouble else [])]
    if status.deliveries:
        blocks = [light_fields(status, status.deliveries, lookback)]
    else:
        blocks = [_full_fields(status, lookback)]
    blocks[0] += _program_fields(status)
    if verbose:
        blocks.append(_settings_fields(status))
    return "\n\n".join(["\n".join(lines), *map(wrap_fields, blocks)])


def _full_fields(status: Status, lookback: str) -> list[tuple[str, object]]:
    due = f", {status.filing.pending:,} waiting for an issue" if status.filing.pending else ""
    listed = status.listed or Listed(status.errors, 0)
    return [
        ("Errors", f"{listed.errors:,} in the last {lookback}{due}{muted_text(listed)}"),
        ("Issues", issues_text(status)),
        ("Machines", machines_text(status)),
        *([("", light_text(light))] if (light := status.light_machines).machines else []),
        *_fault_fields(status),
    ]


def _fault_fields(status: Status) -> list[tuple[str, object]]:
    lines = [
        f"{each.machine}: {each.kind}, seen {ago(each.last_seen)}"
        + (f", issue #{each.issue}" if each.issue else "")
        for each in status.faults[:_SHOWN_FAULTS]
    ]
    if hidden := status.faults[_SHOWN_FAULTS:]:
        lines.append(f"and {len(hidden):,} more: aggregator machines")
    if status.held:
        lines.append(f"{plural(status.held, 'held error')}: aggregator errors --state held")
    return [("" if number else "Faults", line) for number, line in enumerate(lines)]


def _program_fields(status: Status) -> list[tuple[str, object]]:
    lines: list[str] = []
    for program in status.programs[:SHOWN_PROGRAMS]:
        where = f" in {program.environment}" if program.environment else ""
        release = release_text(program.release) or "(no release)"
        lines.append(f"{program.service} {release}{where}, started {ago(program.since)}")
    if hidden := status.programs[SHOWN_PROGRAMS:]:
        lines.append(f"and {len(hidden):,} more: aggregator status --json")
    return [("" if number else "Programs", line) for number, line in enumerate(lines)]


def _settings_fields(status: Status) -> list[tuple[str, object]]:
    lines = ("Max log lines", status.max_log_lines)
    files = ("Configuration", " or ".join(status.config_files))
    if status.deliveries:  # A light node creates no issues.
        return [lines, files]
    return [*setup_fields(status), lines, ("Issue labels", status.issue_labels), files]


def light_fields(status: Status, found: DeliveryStatus, lookback: str) -> list[tuple[str, object]]:
    errors = status.listed.errors if status.listed else status.errors
    waiting = plural(found.waiting, "occurrence") if found.waiting else "nothing"
    if found.uncopied:
        waiting += f"; {found.uncopied:,} delivered to only one full node"
    if found.repeat_pause > DeliveryStatus().repeat_pause:
        waiting += f"; repeats wait up to {found.repeat_pause} seconds, because the fleet is large"
    lost = "nothing"
    if found.lost:
        lost = f"{plural(found.lost, 'occurrence')}, not confirmed by a full node in time"
    elif any(each.startswith(UNREADABLE_SPOOL) for each in status.warnings):
        lost = f"unknown, because {UNREADABLE_SPOOL}"
    silent = found.full_nodes - found.reachable
    return [
        ("Role", "light node; the full nodes create the issues"),
        ("Errors", f"{errors:,} on this machine in the last {lookback}"),
        (
            "Delivered",
            f"{ago(found.last_call)}, to {found.holder or 'a full node'}"
            if found.last_call
            else "not yet",
        ),
        ("Waiting", waiting),
        ("Lost", lost),
        (
            "Full nodes",
            f"{found.full_nodes:,} known" + (f", {silent:,} not answering" if silent else ""),
        ),
    ]


def setup_fields(status: Status) -> list[tuple[str, object]]:
    """A machine that leaves the issues to others needs no set-up of its own, so it names them."""
    others = {peer: status.machines.get(peer, peer) for peer in status.leader.values()}
    others |= {
        each.peer: each.machine for each in status.filing.obstacles if each.cause != Reason.NO_TOKEN.name
    }
    where = "" if status.auto_create_issues else name_machines(others.values())
    there = where and f"yes, on {where}"
    is_paused = not status.leader and all(each.cause == "paused" for each in status.filing.obstacles)
    token = f"on {where}; not needed here" if where else "not found"
    return [
        ("Enabled", f"paused on {where}" if where and is_paused else there or status.enabled),
        ("Configured", there or status.configured),
        ("Repository", status.repository or sorted(status.leader)),
        ("GitHub Token", status.github_token.source or token),
        ("Auto-create issues", there or status.auto_create_issues),
    ]


def machines_text(status: Status) -> str:
    own, others = status.machines.get(status.node, "this one"), max(status.online - 1, len(status.peers))
    if not others and not status.offline:
        if status.stopped:
            return f"{own} online, {status.stopped:,} stopped"
        # `init` would start another fleet, and then the node would never join
        if any(each.startswith(NOT_JOINED) for each in status.warnings):
            return f"{own} (waits to join a fleet)"
        return f"{own} (to add one: aggregator {'invite' if status.gossip else 'init'})"
    online = f"{own} and {plural(others, 'other')}" if others else own
    return f"{online} online, {status.offline:,} offline" if status.offline else online


def problem_text(problem: str) -> str:
    """On a terminal, the remedy begins a line."""
    cause, mark, remedy = safe(problem).partition(REMEDY)
    parts = [cause, mark + remedy] if sys.stdout.isatty() else [safe(problem)]
    return "! " + "\n  ".join(line for part in parts for line in wrap(part, 2))


def wrap_fields(pairs: Sequence[tuple[str, object]]) -> str:
    indent = max(len(name) for name, _ in pairs) + len(GAP)
    return fields(
        ("" if number else name, line)
        for name, value in pairs
        for number, line in enumerate(wrap(safe(value), indent))
    )


def machines(cli: Cli, all: bool = False, light: bool = False) -> Answer:
    if light:
        return Answer(cli.node.light_machines(), light_table)
    is_brief = not (all or cli.as_json)
    found = cli.node.peers(brief=is_brief)
    columns = ("MACHINE", "ID", "STATE", "LAST SEEN", "VERSION", "REMARK")
    rows: list[tuple[str, ...]] = []
    for row in found:
        if row.former and not all:
            continue
        is_behind = row.state == "here" and not row.settled
        remark = ", ".join(row.faults) or why(row.reason)
        remark = remark or ("is catching up" if is_behind else "outdated" if row.outdated else "")
        remark = remark or ("other settings" if row.settings else "")
        state = MACHINE_STATES.get(row.state, row.state)
        rows.append((row.machine, row.peer[-6:], state, ago(row.last_seen), row.version, remark))
    former = plural(len(found) - len(rows), "machine")
    more = ""
    if is_brief and len(found) >= limits.LATEST_MACHINES:
        more = "\n\nThese are the latest machines. To list all: aggregator machines --all"
    elif len(rows) < len(found):
        more = f"\n\n{former} left more than a day ago: aggregator machines --all"
    listed = table(columns, rows, "No machines.") + more
    return Answer(found, lambda _: listed + light_part(cli, all) + _faults_part(cli))


def _faults_part(cli: Cli) -> str:
    """It names every faulty machine, because the table above omits light nodes."""
    faults = cli.node.faults()
    if not faults:
        return ""
    rows = [
        (
            row.machine,
            row.kind,
            ago(row.last_seen),
            row.error[:NAME],
            f"#{row.issue}" if row.issue else "",
        )
        for row in faults
    ]
    return "\n\n" + table(("FAULTY MACHINE", "FAULT", "LAST SEEN", "ERROR", "ISSUE"), rows, "")


def light_part(cli: Cli, all: bool) -> str:
    """Follows the table of full nodes."""
    light = cli.node.light_summary()
    if not light.machines:
        return ""
    summary = "\n".join(wrap(f"{light_text(light)}.", 0))
    if all:
        return f"\n\n{light_table(cli.node.light_machines())}\n\n{summary}"
    return f"\n\n{summary}\nTo list them: aggregator machines --light"


def light_table(found: Sequence[LightRow]) -> str:
    by_name = sorted(found, key=lambda row: row.machine)
    rows = (
        (row.machine, row.peer[-6:], row.invitation[:6], ago(row.last_error), light_remark(row))
        for row in sorted(by_name, key=lambda row: row.last_error, reverse=True)
    )
    columns = ("LIGHT MACHINE", "ID", "INVITATION", "LAST ERROR", "REMARK")
    return table(columns, rows, "No light machines. To add some: aggregator invite --light")


def leader(cli: Cli) -> Answer:
    found = cli.node.leader()
    none = f"Issues are off or paused, or no repository is configured.\nTo create issues: {TURN_ON}"
    parts = list(map(leading_text, found))
    if any(runner.reason == Reason.FILING_OFF.name for each in found for runner in each.runners):
        parts.append(TAKE_OVER)
    return Answer(found, "\n\n".join(parts) or none)


def leading_text(each: Leading) -> str:
    able = (runner for runner in each.runners if runner.rank is not None and not runner.trouble)
    creator = next((runner.machine or runner.peer for runner in able), "no machine")
    rows = [(runner.machine, turn_text(runner)) for runner in each.runners]
    head = paint(safe(f"{each.repository}: {creator} creates the issues"), BOLD)
    return f"{head}\n{table(('MACHINE', 'CREATES ISSUES'), rows, 'No known machines.')}"
