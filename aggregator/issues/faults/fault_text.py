"""The parts of an issue that only the fault of a machine has, or an outage of such faults."""

import re
from collections.abc import Sequence

from aggregator.base.text import inline
from aggregator.counts.summary import FAULT_KEY
from aggregator.issues.bundles import Bundle, Related
from aggregator.issues.outages.outage_text import SHORT_NAME
from aggregator.machines.wordings import FULL_PERCENT, FaultKind
from aggregator.publishing.records import publish_record
from aggregator.publishing.titles import publish_title
from aggregator.records.fields import as_map
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_strictly
from aggregator.signature.s1 import digest

LISTED = 20  # held errors

# The list of issues keeps only the hidden comments of a body, so the opening comment has a hash of the held errors.
_START = re.compile(r"<!-- error-aggregator-held list=[0-9a-f]{16} -->")
_END = "<!-- /error-aggregator-held -->"
_SIGNATURE = re.compile(r"[a-z]\d-[0-9a-f]{32}")

_RETURN_HARDWARE = "Run `aggregator machines clear` on it, unless you have rebooted it."
_REMEDIES = {
    FaultKind.GPU: (
        "Check its GPUs with `nvidia-smi` or `amd-smi`, and reset or replace the faulty one.",
        _RETURN_HARDWARE,
    ),
    FaultKind.DISK: (
        "Check its disks with `journalctl -k` and `smartctl`, and repair or replace the faulty one.",
        _RETURN_HARDWARE,
    ),
    FaultKind.FULL_DISK: (
        "Find the full disk with `df -h` and `df -i`, and find out what has filled it. A bug may fill it again.",
        f"Free some space. `aggregator machines check` passes when every disk is less than {FULL_PERCENT} % full.",
    ),
}


def is_about_fault(bundle: Bundle) -> bool:
    return bundle.total.related_key == FAULT_KEY


def _list_return_steps(title: str) -> list[str]:
    """Return the steps that bring a machine back into service. Every fault's title ends with its kind."""
    remedies = next((steps for kind, steps in _REMEDIES.items() if title.endswith(kind.value)), ())
    return [
        "Stop sending work to the machine. error-aggregator does not drain it.",
        *remedies,
        "Close this issue. If a held error occurs after that, it is treated as a bug again.",
    ]


def describe_fault(bundle: Bundle, record: ErrorRecord | None) -> list[str]:
    """Return the paragraphs about the evidence, the held errors and the remedy. Other errors have none."""
    if not is_about_fault(bundle):
        return []
    steps = enumerate(_list_return_steps(bundle.total.title), 1)
    return [
        _describe_evidence(record, is_outage=bool(bundle.members)),
        _write_held(bundle.held or ()),
        f"**To return {'each' if bundle.members else 'the'} machine to service**\n\n"
        + "\n".join(f"{number}. {step}" for number, step in steps),
    ]


def _describe_evidence(record: ErrorRecord | None, is_outage: bool) -> str:
    name = str(as_map(record.context.get("machine_fault")).get("evidence")) if record else ""
    if not _SIGNATURE.fullmatch(name):
        return ""
    whose = " of one of the machines" if is_outage else ""
    command = f"`aggregator show {name[:SHORT_NAME]}`"
    return f"This message is the evidence{whose}. {command} describes it for the whole fleet."


def describe_new_evidence(record: ErrorRecord) -> str:
    return f"The new evidence is: {inline(redact_strictly(publish_record(record, everything=False).message))}"


def _write_start(held: Sequence[Related]) -> str:
    return f"<!-- error-aggregator-held list={digest([each.group for each in held], 8)} -->"


def _write_held(held: Sequence[Related]) -> str:
    """The list has no counts, so the issue is edited only when an error is held or released."""
    if not held:
        return f"{_write_start(held)}\nNo other error is held because of this fault.\n{_END}"
    lines = [
        f"- `{each.group[:SHORT_NAME]}` {inline(redact_strictly(publish_title(each.title, None)))}"
        for each in held[:LISTED]
    ]
    if held[LISTED:]:
        lines.append(f"- and {len(held) - LISTED:,} more")
    return "\n".join(
        [
            _write_start(held),
            "**Held errors.** These errors began with the fault and occurred only on faulty machines, so they get "
            "no issues of their own. If one of them is a bug, run `aggregator refile` with its name.\n",
            *lines,
            f"\n{_END}",
        ]
    )


def update_held(body: str, bundle: Bundle) -> str:
    """Return `body` with the present list of held errors. If a person has removed the list, it is not restored."""
    start = _START.search(body)
    if bundle.held is None or start is None or start[0] == _write_start(bundle.held):
        return body
    rest = body[start.end() :]
    _, end, after = rest.partition(_END)
    return body[: start.start()] + (
        _write_held(bundle.held) + after if end else _write_start(bundle.held) + rest
    )
