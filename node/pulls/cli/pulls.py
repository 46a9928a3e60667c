"""`aggregator pulls`: what a program can do about an error."""

import re
import shutil
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import zip_longest

import msgspec

from aggregator.base.width import wrap_lines
from aggregator.ci.logs.patterns import Pattern
from aggregator.output.categories import Category
from aggregator.pulls.causes.advice import ADVICE
from aggregator.pulls.causes.classify import Model, classify, text_of
from aggregator.pulls.causes.own import advice_of
from aggregator.pulls.comments.requests import name_for_people
from aggregator.pulls.proposing.propose import CHECKING
from aggregator.records.record import BadRecord, ErrorRecord, decode
from aggregator.redact import redact_text
from node.api.words.answers import NAME, ago
from node.cli.command import PROBLEM, Answer, Cli, Usage
from node.cli.errors.preview import read_lines
from node.cli.tables import GAP, NARROW, fields, table
from node.config import ConfigError
from node.pulls.schemas import PullRow

STATE_CHARS = 28  # in one line
OUTCOMES = {  # the columns, by state
    "merged": "MERGED",
    "merged-changed": "MERGED WITH CHANGES",
    "rejected": "REJECTED",
    "ignored": "IGNORED",
}


class Classified(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The cause of the error in one line."""

    category: Category | str | None = None  # one of ours, or of the team
    confidence: float | None = None
    advice: str = ""
    error: str = ""  # why a line is neither a record nor a text
    fix: bool | None = None  # of the team's pattern that matches


def classify_lines(cli: Cli, words: Sequence[str] = ()) -> Iterator[Answer]:
    """The cause of the error in `words`, or else of each line in standard input."""
    from node.pulls.categories import OwnCategories
    from node.pulls.classifier import load_model  # slow to import, and the other commands do without

    own = OwnCategories(lambda: cli.for_writing().loaded)
    try:
        model = load_model(cli.for_writing().places.directory)  # the settings file need not exist
        own.read()
    except ConfigError:
        print("Cannot read the settings, so a trained model is not used.", file=sys.stderr)
        model = load_model()
    if words and list(words) != ["-"]:
        yield classify_line(" ".join(words).encode(), model, own.match)
        return
    for line, _ in read_lines():
        yield classify_line(line, model, own.match)


def classify_line(
    line: bytes, model: Model, match: Callable[[ErrorRecord | str], Pattern | None] = lambda _: None
) -> Answer:
    try:
        given = read_error(line)
    except BadRecord as error:
        reason = redact_text(str(error))
        return Answer(Classified(error=reason), reason, PROBLEM)
    if own := match(given):
        found = Classified(
            category=own.category, confidence=own.confidence, advice=advice_of(own), fix=own.fix
        )
        head = f"{own.category} ({own.confidence:.0%}{'' if own.fix else ', no pull request'})"
        return Answer(found, f"{head}: {found.advice}" if found.advice else head)
    cause = classify(read_text(line), model)
    classified = Classified(
        category=cause.category, confidence=cause.confidence, advice=ADVICE[cause.category]
    )
    return Answer(classified, f"{cause.category} ({cause.confidence:.0%}): {classified.advice}")


def read_text(line: bytes) -> str:
    error = read_error(line)
    return error if isinstance(error, str) else text_of(error)


def read_error(line: bytes) -> ErrorRecord | str:
    """A record, a JSON string or a plain line. Raises `BadRecord` for a broken record."""
    line = line.strip()
    if re.match(rb'\{\s*(?:["}]|\Z)', line):
        return decode(line, json=True)
    with suppress(msgspec.DecodeError, UnicodeDecodeError):
        return msgspec.json.decode(line, type=str)
    return line.decode(errors="replace")


def pulls(cli: Cli) -> Answer:
    return Answer(cli.node.pulls(), listed)


def listed(found: list[PullRow]) -> str:
    """The pull requests, the errors without one, and the outcomes of each fixer."""
    if not found:
        return "No pull requests. Only repositories in the setting pulls.repositories get them."
    made = list(wrap_states([row for row in found if row.number]))
    without = [line for row in found if not row.number for line in wrap_reason(row)]
    states = defaultdict[str, Counter[str]](Counter)
    for row in found:
        if row.fixer and row.state in OUTCOMES:
            states[row.fixer][row.state] += 1
    outcomes = [(fixer, *(states[fixer][each] for each in OUTCOMES)) for fixer in sorted(states)]
    tables = (
        table(("PULL REQUEST", "STATE", "CREATED", "ERROR"), made, "No pull requests."),
        table(("ERROR", "WHY IT HAS NO PULL REQUEST"), without, ""),
        table(("FIXER", *OUTCOMES.values()), outcomes, ""),
    )
    return "\n\n".join(filter(None, tables))


def state_text(row: PullRow) -> str:
    return ", ".join([row.state, *row.remarks])


def wrap_states(rows: list[PullRow]) -> Iterator[tuple[str, ...]]:
    """On a terminal, a long state takes further lines, so that the error keeps its room."""
    names, ages = [f"{row.repository}#{row.number}" for row in rows], [ago(row.at) for row in rows]
    used = max(map(len, ["PULL REQUEST", *names])) + max(map(len, ["CREATED", *ages])) + 3 * len(GAP)
    room = min(max(shutil.get_terminal_size().columns - used - NARROW, len("requested,")), STATE_CHARS)
    for row, name, age in zip(rows, names, ages, strict=True):
        state = wrap_lines(state_text(row), room) if sys.stdout.isatty() else [state_text(row)]
        yield from zip_longest([name], state, [age], [row.title], fillvalue=" ")


def wrap_reason(row: PullRow) -> Iterator[tuple[str, str]]:
    """A reason often ends with the command that helps, so the table must not cut it."""
    room = max(shutil.get_terminal_size().columns - NAME - len(GAP), NARROW)
    why = row.why or "its issue is assigned to Copilot"
    if why == CHECKING:
        why += f" ({row.fixer}, started {ago(row.at)})"
    lines = wrap_lines(why, room) if sys.stdout.isatty() else [why]
    name = name_for_people(row.group, row.repository)
    title = f"{name} {row.title}".strip() if "#" in name else row.title
    return zip_longest([row.group[:NAME]], filter(None, [title, *lines]), fillvalue=" ")


def show(cli: Cli, name: str) -> Answer:
    """`name`: of the error, or the number of the pull request."""
    rows = cli.node.pulls()
    repository, _, number = name.lower().rpartition("#")
    found = [row for row in rows if str(row.number) == number and repository in ("", row.repository)]
    found += [row for row in rows if row.group.startswith(name)]
    if not found and not number.isdigit():  # `aggregator errors` shows signatures, not groups
        error = cli.node.show(name, brief=True)
        found = [row for row in rows if row.group in (error.group, *error.joined)]
    if not found:
        raise Usage(f"{name} has no pull request: `aggregator pulls list` lists the existing ones")
    return Answer(found, "\n\n".join(map(shown, found)))


def shown(row: PullRow) -> str:
    pairs = [
        ("Pull request", row.url or "none"),
        ("State", f"{row.state}: {row.why}" if row.why else row.state),
        ("Error", f"{row.group[:NAME]} {row.title}"),
        ("Fixer", row.fixer),
        ("Created", ago(row.at)),
        ("Attempts", row.attempt),
        ("Checks", row.number and (row.checks or "undecided")),
        ("Failed", ", ".join(row.failed_checks)),
        ("Skipped", ", ".join(row.skipped_checks)),
        ("Conflict", row.conflict and "comment /fix to replace the draft, or resolve it"),
        (
            "Review",
            row.changes_requested_by and f"changes requested by {', '.join(row.changes_requested_by)}",
        ),
        ("Held", row.turned_back and "a person made it a draft again, so a person marks it as ready"),
        ("Files", ", ".join(row.files)),
    ]
    return fields((name, value) for name, value in pairs if value)


def log(cli: Cli) -> Answer:
    found = cli.node.actions()
    rows = [(each.at, each.machine, each.action, each.subject) for each in found]
    columns = ("TIME", "MACHINE", "ACTION", "SUBJECT")
    return Answer(found, table(columns, rows, "This machine has not changed anything yet."))
