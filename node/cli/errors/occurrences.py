"""`aggregator occurrences`, and the occurrences in the answers of `errors` and `show`."""

import shutil
import sys
from collections.abc import Sequence
from itertools import chain

from node.api.schemas.errors import Detail
from node.api.schemas.occurrences import ROWS, OccurrenceFilter, OccurrenceList, OccurrenceRow, Reach
from node.api.words.answers import NAME, release_text, safe
from node.api.words.occurrences import (
    NONE_KEPT,
    as_search,
    count_text,
    list_spreads,
    reach_text,
    row_text,
    spread_text,
)
from node.cli.command import Answer, Cli, Usage
from node.cli.tables import BOLD, fields, indented_fields, paint, table, wrap, wrap_fields

SHOWN = 20  # on a terminal without --limit
WIDE = 120  # columns of a terminal that has room for a whole row


def occurrences(
    cli: Cli, name: str, words: Sequence[str] = (), before: str = "", limit: int = 0
) -> Answer:
    if limit > ROWS:
        raise Usage(f"--limit is at most {ROWS}: for older occurrences, use --before")
    text = " ".join(
        as_search(*each.split(":", 1)) if ":" in each and '"' not in each else each for each in words
    )
    limit = limit or (SHOWN if sys.stdout.isatty() else ROWS)
    wanted = OccurrenceFilter(text=text, before=before, limit=limit, samples=cli.for_people)
    return Answer(cli.node.occurrences(name, wanted), list_text)


def list_text(found: OccurrenceList) -> str:
    if not found.kept and reach_text(found.reach):
        lines = ["No reachable machine has stored an occurrence."]
    elif not found.rows:
        lines = wrap(
            f"None of the {found.kept:,} kept occurrences matches." if found.kept else NONE_KEPT, 0
        )
    else:
        lines = [rows_table(found.rows), f"{count_text(found)}. To see one: aggregator show OCCURRENCE"]
        lines += [f"For older ones, add --before {found.rows[-1].name}"] if found.has_older else []
    return "\n".join([*lines, *reach_lines(found.reach)])


def rows_table(rows: Sequence[OccurrenceRow]) -> str:
    """On a narrow terminal, each message has a line of its own."""
    columns = ("OCCURRENCE", "TIME (UTC)", "MACHINE", "RELEASE", "MESSAGE")
    cells = [
        (
            row.name,
            row.at[:19].replace("T", " "),
            row.machine,
            release_text(row.release) or "-",
            row_text(row),
        )
        for row in rows
    ]
    if not sys.stdout.isatty() or shutil.get_terminal_size().columns >= WIDE:
        return table(columns, cells, "")
    head, *facts = table(columns[:-1], [each[:-1] for each in cells], "").split("\n")
    _, *messages = table([""], [[f"  {each[-1]}"] for each in cells], "").split("\n")
    return "\n".join([head, *chain.from_iterable(zip(facts, messages, strict=True))])


def reach_lines(reach: Reach | None) -> list[str]:
    return wrap(safe(text), 0) if (text := reach_text(reach)) else []


def _common_text(found: OccurrenceList) -> str:
    spreads = [*list_spreads(found), *list_spreads(found, versions=True)]
    if not spreads:
        return ""
    heading = f"{paint('In common', BOLD)}, among {found.compared:,} occurrences"
    if 0 < found.compared_fields < found.compared:
        heading += f" (fields: among {found.compared_fields:,})"
    return f"{heading}\n{indented_fields((each.name, spread_text(each)) for each in spreads)}"


def detail_parts(detail: Detail) -> list[str]:
    """The paragraphs of `show`: what the occurrences have in common, and then the newest ones or the opened one."""
    found, row = detail.occurrences, detail.opened
    command = f"aggregator occurrences {detail.group[:NAME]}"
    facts = [("Occurrences", f"{found.kept:,} kept of {detail.shares.total:,} in total: {command}")]
    lines = [fields(wrap_fields(facts))] if found.kept or found.reach.unasked else []
    parts = ["\n".join([*lines, *reach_lines(found.reach)]), _common_text(found)]
    if row:
        # The command `errors` imports this module, and must not load the records.
        from aggregator.records.personal import USER_HASH

        own = {
            "Occurrence": f"{row.name}, which stands for {row.count:,}" if row.count > 1 else row.name,
            "Time": row.at,
            "Machine": row.machine,
            "Release": release_text(row.release),
            "Environment": row.environment,
            "Id": detail.records[0].get("id"),
            "User hash": detail.personal.get(USER_HASH),
        }
        parts.append(fields(each for each in own.items() if each[1]))
    elif found.rows:
        parts.append(rows_table(found.rows))
    return list(filter(None, parts))
