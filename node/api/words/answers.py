"""The answers of the node in words for people. The command line and the web page share them."""

import time
import unicodedata
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any, cast

from aggregator.base.limits import HISTORY_DAYS
from aggregator.base.reason import Reason
from aggregator.base.text import clock_time, count_machines, plural
from aggregator.base.times import DAY, HOUR, MINUTE, describe_duration, seconds_since
from aggregator.base.width import cut
from node.api.schemas.errors import DecisionRow, ErrorRow, Event, IssueRef, Listed, Shares
from node.api.schemas.fleet import LightRow, LightSummary, Runner
from node.api.schemas.jobs import JobRow
from node.api.schemas.status import Status

NAME = 11  # characters of the name of an error that people see
_OF_OPEN_ISSUE = {
    each.name
    for each in (Reason.CREATED, Reason.FOUND, Reason.UPDATED, Reason.UP_TO_DATE, Reason.REOPENED)
}
SHORT_REASONS = {
    Reason.DUE.name: "due",
    Reason.EXCLUDED.name: "no issue",
    Reason.OVERFLOW.name: "no issue",
    Reason.BROWSER_EXTENSION.name: "extension",
    Reason.HELD.name: "held",
    Reason.FILING_OFF.name: "issues off",
    Reason.NO_ROUTE.name: "no repository",
    Reason.NO_FILER.name: "no machine",
    Reason.NO_TOKEN.name: "no token",
    Reason.BAD_CREDENTIALS.name: "bad token",
    Reason.CAP_REACHED.name: "limit reached",
    Reason.SHARE_REACHED.name: "service limit",
    Reason.RESOLVED.name: "resolved",
    Reason.DROPPED.name: "forgotten",
    Reason.SPLIT.name: "split",
    Reason.NOT_PLANNED.name: "not planned",
    Reason.GONE.name: "issue deleted",
}
MACHINE_STATES = {
    "self": "this machine",
    "here": "online",
    "away": "offline",
    "left": "stopped",
    "unknown": "not seen yet",
    "refused": "refused",
}
OBSTACLES = {
    "left": "the node on {} was stopped",
    "away": "the node on {} is offline",
    "paused": "they are paused on {}",
    "unknown": "this node has just started, and is looking for {}",
    Reason.NOT_SYNCED.name: "the node on {} has just started, and is catching up",
    Reason.OTHER_PROTOCOL.name: "the node on {} is too old for this one, and must be upgraded",
}
NO_TURN = {
    **MACHINE_STATES,
    Reason.FILING_OFF.name: "only counts errors",
    Reason.NO_ROUTE.name: "has other repositories",
}
ONLY_RECENT = f"Lists and searches cover the last {HISTORY_DAYS} days."
COUNTING = "Merged errors count as one, and so does an outage."
NAMED = 3  # machines in one text; further ones are counted
SHARES = 6  # names in one line
AT_LEAST = "≥ means at least: the SDK drops repeats. See docs/reference/sdks.md#javascript"
INEXACT = "≤ means at most: the error matches, but some of its occurrences may not."
ONLY_SAMPLES = (
    "A frequent error keeps only some occurrences, for seven days, so an id or a tag may be missing from them. "
    "Try the whole message instead."
)
# These words begin the endings that the node adds to a title.
CALLED_BY, IN_JOB = ", called by ", ", in the job "
TURN_ON = "aggregator enable --github-repo OWNER/REPOSITORY"


def safe(value: object) -> str:
    """`value` as text without control characters."""
    if value is None:
        return "-"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, Mapping):
        items = cast("Mapping[Any, Any]", value).items()
        return ", ".join(f"{safe(name)}: {safe(each)}" for name, each in items) or "-"
    if isinstance(value, list | tuple):
        return ", ".join(safe(each) for each in cast("Sequence[Any]", value)) or "-"
    text = f"{value:,}" if isinstance(value, int) else str(value)
    if not text.isprintable():
        text = "".join(printable(each) for each in text)
    return text or "-"


def printable(character: str) -> str:
    """Nothing for an invisible character, such as those that keep a word on GitHub from becoming a link."""
    if character.isprintable():
        return character
    return "" if unicodedata.category(character) == "Cf" else "\ufffd"


def literal(value: object) -> str:
    """The value of a setting as `config set` takes it."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, Mapping):
        items = cast("Mapping[Any, Any]", value).items()
        return ",".join(f"{name}={literal(each)}" for name, each in items)
    if isinstance(value, list | tuple):
        return ",".join(literal(each) for each in cast("Sequence[Any]", value))
    return str(value)


def split_ending(title: str) -> tuple[str, str]:
    """The title that the counts have, and an ending such as `, called by views.cart`."""
    start = max(title.rfind(CALLED_BY), title.rfind(IN_JOB))
    return (title[:start], title[start:]) if start > 0 else (title, "")


def why(reason: str) -> str:
    """The text of a reason by its name."""
    return Reason[reason].value if reason in Reason.__members__ else reason


def ago(moment: str) -> str:
    """`5 min ago` for a time in RFC 3339; empty for an empty one."""
    if not moment:
        return ""
    seconds = time.time() - datetime.fromisoformat(moment).timestamp()
    for unit in (DAY, HOUR, MINUTE):
        if seconds >= unit:
            return f"{describe_duration(seconds // unit * unit, short=True)} ago"
    return "just now"


def duration(seconds: int | None) -> str:
    """`5 min`; a dash if it is unknown."""
    return "-" if seconds is None else describe_duration(seconds, short=True)


def workflow_state(red_since: str | None) -> str:
    """`green`, or `red for 5 min`."""
    if not red_since:
        return "green"
    return (
        f"red for {duration(max(0, int(time.time() - datetime.fromisoformat(red_since).timestamp())))}"
    )


def job_label(row: JobRow) -> str:
    """`backup.sh (db, production)`, or `backup.sh on web2 (db, production)`."""
    name = f"{row.name} on {row.missing}" if row.missing else row.name
    details = ", ".join(each for each in (row.service, row.environment) if each not in ("", row.name))
    return f"{name} ({details})" if details else name


def job_problem(row: JobRow) -> str:
    if row.next_run:
        return f"{job_label(row)} is watched as {row.schedule!r}; {row.problem}"
    return f"Cannot watch {job_label(row)}: {row.problem}"


def next_text(row: JobRow) -> str:
    """`in 5 h`, or `5 min ago`."""
    if row.next_run is None:
        return "-"
    seconds = round(datetime.fromisoformat(row.next_run).timestamp() - time.time())
    return f"in {duration(seconds)}" if seconds >= 0 else f"{duration(-seconds)} ago"


def trouble_text(repositories: str, reason: str) -> str:
    return f"cannot create issues in {repositories}: {why(reason)}"


def problems_in(status: Status) -> list[str]:
    """Texts about everything that needs a person."""
    found = [status.storage] if status.storage else []
    found += status.warnings
    # A warning about the same trouble also has GitHub's own words.
    trouble = {
        name: reason
        for name, reason in status.filing.trouble.items()
        if not any(each.startswith(trouble_text(name, reason)) for each in status.warnings)
    }
    for reason in dict.fromkeys(trouble.values()):
        repositories = ", ".join(name for name in trouble if trouble[name] == reason)
        found.append(trouble_text(repositories, reason))
    found += [
        f"{each.about or 'a program'} {each.found}. To fix it: {each.mend}" for each in status.losses
    ]
    found += _describe_faults(status)
    if status.told_to_wait:
        found.append(f"programs have to wait ({safe(status.told_to_wait)}); they will retry")
    return list(dict.fromkeys(found))


def _describe_faults(status: Status) -> list[str]:
    """One text for each kind of fault. A faulty machine has its own warning, which includes the evidence."""
    machines: dict[str, list[str]] = {}
    for fault in status.faults:
        is_own = fault.machine == status.machines.get(status.node)
        has_warning = any(
            each.startswith(f"this machine has a {fault.kind}") for each in status.warnings
        )
        if not fault.muted and not (is_own and has_warning):
            machines.setdefault(fault.kind, []).append(fault.machine)
    remedy = "repair the machine, and resolve the error that `aggregator machines` names"
    return [
        f"{name_machines(names)} reported a {kind}. To fix it: {remedy}"
        for kind, names in machines.items()
    ]


def name_machines(machines: Iterable[str]) -> str:
    names = sorted(machines)
    first = list(dict.fromkeys(names))[:NAMED]
    shown = [name for name in names if name in first]
    text = ", ".join(count_machines(shown))
    return text if shown == names else f"{text} and {plural(len(names) - len(shown), 'other machine')}"


def light_text(light: LightSummary) -> str:
    """Such as `12 light machines, 3 with errors, the last 5 min ago`."""
    errors = f"{light.with_errors:,} with errors, the last {ago(light.last_error)}"
    lost = f"; {plural(light.lost, 'error')} lost while no full node was reachable" if light.lost else ""
    return (
        f"{plural(light.machines, 'light machine')}, {errors if light.last_error else 'no errors'}{lost}"
    )


def light_remark(row: LightRow) -> str:
    lost = f"lost {plural(row.lost, 'error')}" if row.lost else ""
    return ", ".join(filter(None, [*row.faults, "banned" if row.banned else "", lost]))


def obstacle_text(cause: str, machines: str) -> str:
    return OBSTACLES[cause].format(machines) if cause in OBSTACLES else f"on {machines}, {why(cause)}"


def muted_text(listed: Listed) -> str:
    """Follows the number of errors."""
    return f", {listed.muted:,} muted" if listed.muted else ""


def issues_text(status: Status) -> str:
    """Whether the fleet creates issues, and on which machine."""
    if Reason.STOPPED.value in status.warnings:
        return "stopped"  # the warning says how to continue
    filing, places = status.filing, dict[str, list[str]]()
    blocked = {each.repository for each in filing.obstacles}
    blocked |= {each for each in filing.trouble if status.leader.get(each, status.node) == status.node}
    for repository, peer in status.leader.items():
        if repository.lower() not in blocked:
            places.setdefault(status.machines.get(peer, peer), []).append(repository)
    names = [f"{machine} for {' and '.join(repositories)}" for machine, repositories in places.items()]
    if names:
        rest = f"; none for {' and '.join(sorted(blocked))}" if blocked else ""
        return (
            f"{'paused on this machine' if filing.paused else 'on'}; created by {', '.join(names)}{rest}"
        )
    if filing.paused:
        return "paused; to continue: aggregator resume"
    if filing.absent and not filing.candidates:
        return f"waiting for {name_machines(filing.absent)} to come back online"
    if filing.obstacles:
        return f"waiting: {obstacle_text(filing.obstacles[0].cause, filing.obstacles[0].machine)}"
    if not filing.enabled and not status.settled:
        return "off on this machine; still looking for the other machines"
    if not status.filing.enabled:
        return f"off; to create them: {TURN_ON}"
    if status.filing.candidates and not status.settled:
        return "on; looking for other machines first, which takes up to two minutes"
    # If this machine has trouble, `problems_in` already gives the reason.
    why_not = "" if filing.trouble else "; to see why: aggregator leader"
    return f"on, but no machine can create them{why_not}"


def count_text(count: int, at_least: bool) -> str:
    """A count in a table."""
    return f"{'≥' if at_least and count else ''}{count:,}"


def period_note(since: str) -> str:
    """Empty unless a valid period goes further back than the counts."""
    is_longer = since.strip() and seconds_since(since, time.time()) >= (HISTORY_DAYS + 1) * DAY
    return ONLY_RECENT if is_longer else ""


def bound_sign(row: ErrorRow) -> str:
    """Stands before `matched`. A filter may make that too high, and a sender too low."""
    if row.at_least:
        return "≥" if row.exact else "~"
    return "" if row.exact else "≤"


def state_text(row: ErrorRow) -> str:
    """The state of an error in a few characters. `aggregator show` has the whole reason."""
    if row.state == "filed" and row.issues:
        state = "closed" if row.closed else "closing" if row.resolved else "issue"
        return f"{state} {', '.join(f'#{issue.number}' for issue in row.issues)}"
    if _is_quiet(row):
        return "quiet"
    if row.held_by:
        kinds = {each.kind for each in row.held_by}
        return f"held: {kinds.pop() if len(kinds) == 1 else plural(len(row.held_by), 'fault')}"
    if row.reason == Reason.BELOW_THRESHOLD.name:
        return f"{(row.counted or row.merged_count or row.count) - row.excluded} of {row.threshold}"
    return SHORT_REASONS.get(row.reason, row.state)


def _is_quiet(row: ErrorRow) -> bool:
    """A job's error can reach its threshold while no repository takes it. Old counts alone do not make it due."""
    return row.reason == Reason.BELOW_THRESHOLD.name and not row.count and row.counted >= row.threshold


def threshold_text(row: ErrorRow) -> str:
    """Follows a count. A light node knows no threshold."""
    if not row.threshold or row.reason in (Reason.EXCLUDED.name, Reason.BROWSER_EXTENSION.name):
        return ""
    without = f", but rules leave out {row.excluded:,}" if row.excluded else ""
    return f"; threshold {row.threshold:,}{without}"


def why_state(row: ErrorRow) -> str:
    if row.held_by:
        faults = " and ".join(
            f"the {each.kind} of {each.machine} ({f'#{each.issue}' if each.issue else each.error[:NAME]})"
            for each in row.held_by
        )
        refile = f"aggregator refile {row.signature[:NAME]}"
        return f"held, because it began with {faults}; for an issue of its own: {refile}"
    if row.issue and row.issue.original and row.state != "muted":
        return _explain_duplicate(row, row.issue.original)
    return "reaches its threshold if it occurs again" if _is_quiet(row) else why(row.reason)


def _explain_duplicate(row: ErrorRow, original: int) -> str:
    """The usual reasons of an open issue would be wrong, because nobody updates a duplicate."""
    duplicate = f"a duplicate of #{original}"
    return duplicate if row.reason in _OF_OPEN_ISSUE else f"{duplicate}; {why(row.reason)}"


def list_originals(issues: Iterable[IssueRef]) -> list[str]:
    """For each of these issues that is a duplicate, return the address of its original."""
    return [each.original_url for each in issues if each.original]


def reason_text(row: ErrorRow) -> str:
    """The state of an error, and why it has that state."""
    state, reason = state_text(row), why_state(row)
    return reason if row.held_by or reason.startswith(state) else f"{state}: {reason}"


def mute_text(mute: dict[str, Any] | None) -> str:
    """Until when an error is muted, and why; empty if it is not."""
    if mute is None:
        return ""
    until, reason = _mute_end_text(mute), mute.get("reason")
    return f"{until}: {reason}" if reason and isinstance(reason, str) else until


def _mute_end_text(mute: dict[str, Any]) -> str:
    match mute:
        case {"ends": int(ends)} if 0 < ends < 2**37:
            return f"until {clock_time(ends, time.time())} UTC"
        case {"until": "rate", "count": count}:
            return f"until it occurs more than {count:,} times in 15 minutes"
        case {"until": "release", "release": name} | {"until": "environment", "environment": name}:
            return f"until it occurs in {name}"
        case _:
            return "forever"


def turn_text(runner: Runner) -> str:
    """When a machine creates issues, or why it does not."""
    if runner.rank is None:
        return f"no: {NO_TURN.get(runner.reason) or why(runner.reason) or 'is catching up'}"
    if runner.trouble:
        return f"will try again: {why(runner.trouble)}"
    return "if those above are down" if runner.rank else "now"


def change_text(row: ErrorRow) -> str:
    """Whether an error has come back, is new or is rising; else empty."""
    rising = f"rising: {row.rise:,.0f} times its usual rate" if row.rise else ""
    age = "regression" if row.regression else "new" if row.new else ""
    return ", ".join(filter(None, [age, rising]))


def environments_of(row: ErrorRow) -> list[str]:
    """The most frequent first."""
    return sorted(filter(None, row.environments), key=lambda name: -row.environments[name])


def first_of(names: Sequence[str], room: int = 40) -> str:
    """`production +2`. The name takes at most `room` columns."""
    first, *others = names or [""]
    first = cut(first, room)
    return f"{first} +{len(others)}" if others else first


def percent(count: int, total: int) -> str:
    share = count / max(total, 1)
    if 0.99 < share < 1:
        return ">99%"
    return "<1%" if 0 < share < 0.01 else f"{share:.0%}"


def release_text(name: str) -> str:
    # `status` and `errors` start faster without the package `counts`.
    from aggregator.counts.release_names import shorten_release

    return shorten_release(name)


def machine_text(name: str, shares: Shares) -> str:
    return count_machines([name] * shares.namesakes.get(name, 1))[0]


def share_texts(shares: Shares) -> list[tuple[str, str]]:
    """Such as `Releases` and `2.1: 30 (75%), 2.0: 10 (25%)`."""
    texts: list[tuple[str, str]] = []
    for label, counts, total in (
        (
            "Machines",
            {machine_text(name, shares): n for name, n in shares.machines.items()},
            shares.on_machines,
        ),
        ("Services", shares.services, shares.total),
        ("Releases", shares.releases, shares.total),
        ("Environments", shares.environments, shares.total),
    ):
        shown = [(release_text(name) if label == "Releases" else name, n) for name, n in counts.items()]
        names = [f"{name}: {n:,} ({percent(n, total)})" if n else name for name, n in shown]
        further = len(names[SHARES:]) + (shares.further_machines if label == "Machines" else 0)
        more = f" and {further:,} more" if further else ""
        partly = f"; of {total:,} with a known machine" if 0 < total < shares.total else ""
        if names:
            texts.append((label, ", ".join(names[:SHARES]) + more + partly))
    return texts


def event_text(event: Event) -> str:
    """An entry of an error's history, with seven digits of a commit."""
    before, words, release = event.text.partition(" in release ")
    return before + words + release_text(release)


def author_text(decision: DecisionRow) -> str:
    if decision.by:
        return f"by {decision.by} on {'GitHub' if decision.on_github else decision.machine}"
    if decision.kind == "history" and not decision.machine:
        return "on GitHub"
    return f"decided on {decision.machine}" if decision.machine else "automatic"


def decision_text(decision: DecisionRow) -> str:
    match decision.kind:
        case "mute":
            return f"muted {mute_text(decision.value)}"
        case "merge":
            return f"merged {' and '.join(name[:NAME] for name in decision.subject.split(' '))}"
        case "pattern" if decision.value.get("split"):
            return "pattern split"
        case "pattern":
            return "pattern learned" if decision.value.get("frames") else "pattern added"
        case "history":
            return decision.value["text"]
        case "suppress":
            return why(decision.value)
        case "panic":
            return Reason.STOPPED.value
        case kind:
            return {"forget": "forgotten", "approve": "fix approved", "ban": "banned"}.get(kind, kind)
