"""Lists commands, closings and reopenings, each with its person and time.

The client supplies the name of a local account, and the node does not verify that name.
"""

import heapq
from collections.abc import Collection, Iterator

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.base.text import rfc3339
from aggregator.issues.triage.lookups import describe_closing
from aggregator.state import SharedState, canonical, issue_subject, kinds, machine_name
from aggregator.state.commands import find_commands
from aggregator.state.triage import Deed, make_deed, name_person
from node.api.schemas.errors import DecisionRow
from node.api.services import Services

SHOWN = 40  # deeds of one error: the latest ones
LISTED = 100  # deeds of all errors

WORDS = {
    "resolve": "resolved",
    "unresolve": "made active again",
    "mute": "muted {}",
    "unmute": "unmuted",
    "merge": "merged",
    "forget": "forgotten",
    "refile": "new issue requested",
    "fix": "fix requested",
    "revert": "revert requested",
    "approve": "fix approved",
    "reset": "search for a fix restarted",
    "erase": "occurrences erased",
    "close": "issue {} closed",
    "decline": "issue {} closed as not planned",
    "expire": "issue {} closed automatically",
    "reopen": "issue {} reopened",
    "return": "issue {} reopened, because the error returned",
    "refuse": "issue {} left as it is, because this fleet may not change it",
}


def local_deed(services: Services, action: str, user: str, detail: str = "") -> Deed:
    """A command that a user of this machine gives now."""
    machine = machine_name(services.known.shared, services.context.peer)
    return make_deed(services.context.clock.now(), action, user, machine, detail)


def deeds_of(shared: SharedState, groups: Collection[str]) -> list[Deed]:
    """The latest deeds about an error, the oldest first. `groups`: all its names."""
    places = {key.repository for group in groups for key, _ in shared.facts_about(group)}
    deeds = {deed for group in groups for deed in find_commands(shared, group)}
    for subject in {issue_subject(group, place) for group in groups for place in places}:
        for kind in (kinds.CLOSING.name, kinds.ISSUE_LOG.name):
            deeds.update(_read_deeds(kind, shared.value(kind, subject)))
    return sorted(deeds)[-SHOWN:]


def deed_text(deed: Deed) -> str:
    """Such as `Muted for 2 hours by ann on web-1`."""
    text = f"{_name_action(deed)} {name_person(deed.by, deed.machine)}".strip()
    return text[:1].upper() + text[1:]


def with_author(shared: SharedState, row: DecisionRow) -> DecisionRow:
    """A decision that is in force, with the time and person of its command. Early releases stored neither."""
    action = "merge" if row.kind == kinds.PATTERN.name and not row.value.get("split") else row.kind
    names = row.subject.split(" ")
    if row.kind == kinds.MERGE.name:
        deeds = find_commands(shared, names[0]) & find_commands(shared, names[1])
    else:
        deeds = find_commands(shared, names[0]) | find_commands(shared, canonical(shared, names[0]))
    deed = max((each for each in deeds if each.action in (action, f"un{action}")), default=None)
    if deed is None or deed.action != action or not row.machine or deed.machine not in ("", row.machine):
        return row
    return replace(row, at=rfc3339(deed.at / 1000), by=deed.by, on_github=not deed.machine)


def list_deeds(shared: SharedState, in_force: Collection[DecisionRow]) -> Slowly[list[DecisionRow]]:
    """The latest deeds about all errors, except those that `in_force` shows."""
    shown = {("merge" if each.kind == kinds.PATTERN.name else each.kind, each.at) for each in in_force}
    found = set[tuple[Deed, str]]()
    for kind in (kinds.COMMANDS.name, kinds.CLOSING.name, kinds.ISSUE_LOG.name):
        for decision in list(shared.decisions(kind)):
            yield
            group = canonical(shared, decision.names[0])
            found.update((deed, group) for deed in _read_deeds(kind, decision.value))
            if len(found) > 10 * LISTED:
                found = set(heapq.nlargest(LISTED, found))
    rows = [
        DecisionRow(
            kind="history",
            subject=group,
            value={"action": deed.action, "text": _name_action(deed)},
            machine=deed.machine,
            at=rfc3339(deed.at / 1000),
            by=deed.by,
            on_github=bool(deed.by) and not deed.machine,
        )
        for deed, group in sorted(found)[-LISTED:]
    ]
    return [each for each in rows if (each.value["action"], each.at) not in shown]


def _name_action(deed: Deed) -> str:
    return WORDS[deed.action].format(deed.detail).strip() if deed.action in WORDS else deed.action


def _read_deeds(kind: str, value: object) -> Iterator[Deed]:
    if not value:
        return
    if kind == kinds.CLOSING.name:
        yield describe_closing(kinds.CLOSING.parse(value))
    elif kind == kinds.ISSUE_LOG.name:
        yield from kinds.ISSUE_LOG.parse(value).deeds
    else:
        yield from kinds.COMMANDS.parse(value)
