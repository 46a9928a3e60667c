"""The verb `resolve`."""

from collections.abc import Sequence

from aggregator.base.text import plural
from aggregator.state.outages import is_outage
from node.api.schemas.decisions import DecisionRequest, Ruled
from node.api.words.answers import NAME, safe
from node.cli.command import Answer, Cli
from node.cli.tables import wrap

ISSUES = 5  # that the answer names


def resolve(cli: Cli, name: str, further: Sequence[str] = (), undo: bool = False) -> Answer:
    action = "unresolve" if undo else "resolve"
    ruled = cli.node.decide(DecisionRequest(action=action, subject=name, further=list(further)))
    return Answer(ruled, resolved_text(ruled, bool(further)))


def resolved_text(ruled: Ruled, has_several: bool) -> str:
    is_undo, count, name = ruled.action == "unresolve", len(ruled.decisions), ruled.subject[:NAME]
    if not count:
        subject = "These errors are" if has_several else f"{name} is"
        return f"{subject} {'not' if is_undo else 'already'} resolved, so nothing has changed."
    one = f"The outage {name}" if is_outage(name) else name
    subject = f"{one} is" if count == 1 else f"{count:,} errors are"
    until = "until it returns" if count == 1 else "until they return"
    lines = [f"{subject} active again." if is_undo else f"{subject} resolved {until}."]
    if issues := [f"{each.repository}#{each.number}" for each in ruled.issues]:
        named = ", ".join(issues) if len(issues) <= ISSUES else plural(len(issues), "issue")
        when = "" if ruled.warnings else " shortly"
        lines.append(f"{named} will be {'reopened' if is_undo else 'closed'}{when}.")
    lines += [*ruled.notes, *ruled.warnings]
    if not is_undo:
        lines.append(f"To undo this: aggregator resolve --undo {name if count == 1 else 'ERROR ...'}")
    return "\n".join(part for line in lines for part in wrap(safe(line), 0))
