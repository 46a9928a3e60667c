"""The parts of an issue that only an outage has. All names in them are inert."""

from collections.abc import Sequence

from aggregator.base.steps import finish
from aggregator.base.text import count_machines, dated_time, join_with_and, plural, word
from aggregator.counts.summary import FAULT_KEY
from aggregator.issues.bundles import Bundle
from aggregator.knowledge.totals import Member
from aggregator.publishing.titles import publish_title
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_public, redact_strictly
from aggregator.signature.cause import find_cause
from aggregator.state.outages import PREFIX

LISTED = 40  # errors
LIST_BYTES = 5_000
NAMES = 12  # of services or machines
NAME_CHARS = 48
SHORT_NAME = 11  # characters of a group, as `aggregator errors` shows it


def name_cause(bundle: Bundle, record: ErrorRecord | None) -> str:
    """`Outage: no connection to db:5432`, if the sample tells; otherwise the title of the total.

    The two differ only if the sample has arrived since the fleet last tried to name the cause.
    """
    if bundle.members and record:
        cause = finish(find_cause(record))
        if cause.text and PREFIX + cause.hash == bundle.group:
            return f"Outage: {cause.text}"
    return bundle.total.title


def describe_outage(bundle: Bundle) -> str:
    """Services, machines, time span and callers. Empty if this is no outage."""
    if not bundle.members:
        return ""
    total = bundle.total
    services = sorted(total.services, key=lambda name: (-total.services[name], name))
    span = dated_time(total.first)
    if total.last // 60 > total.first // 60:
        span += f" to {dated_time(total.last)}"
    lines = [
        "Errors with this cause began together, so they share this issue. When it was created:\n",
        f"- **Errors:** {len(bundle.members):,}",
        *([f"- **Services:** {_list_names(services, NAMES)}"] if services else []),
        f"- **Machines:** {_list_names(count_machines(bundle.machines), NAMES, bundle.further_machines)}",
        f"- **Time:** {span} UTC",
        "\n| Error | Caller | Service | Times |\n|---|---|---|--:|",
    ]
    text, members, shown = "\n".join(lines), bundle.members[:LISTED], 0
    for member in members:
        row = f"\n{_describe_member(member, members)}"
        if len((text + row).encode(errors="replace")) <= LIST_BYTES:
            text, shown = text + row, shown + 1
    more = len(bundle.members) - shown
    further = f"The table leaves out {plural(more, 'error')}. " if more else ""
    command = f"`aggregator show {bundle.group[:SHORT_NAME]}`"
    return f"{text}\n\n{further}{command} lists all errors, also those that join later."


def _describe_member(member: Member, members: Sequence[Member]) -> str:
    """The caller is the function that the fewest errors share; among equals, the innermost."""
    caller = min(
        member.path,
        key=lambda name: sum(name in each.path for each in members),
        default="",
    )
    if not caller:
        is_fault = member.total.related_key == FAULT_KEY
        caller = member.total.title if is_fault else publish_title(member.total.title, None)
    cells = (
        f"`{member.group[:SHORT_NAME]}`",
        word(redact_strictly(caller)),
        _list_names(sorted(member.total.services), 3),
        f"{'at least ' if member.total.at_least else ''}{member.total.count:,}",
    )
    return f"| {' | '.join(cells)} |"


def _list_names(names: Sequence[str], most: int, unnamed: int = 0) -> str:
    shown = [word(redact_public(name)[:NAME_CHARS]) for name in names[:most]]
    more = len(names) - len(shown) + unnamed
    return join_with_and([*shown, f"{more:,} more"] if more else shown)
