"""The verbs merge, split and patterns."""

from collections.abc import Sequence

from node.api.schemas.patterns import PatternMerge, PatternRequest, PatternRow
from node.api.words.answers import NAME, count_text, safe
from node.api.words.patterns import EXAMPLE, kind_text, merge_remarks, merge_summary
from node.cli.command import Answer, Cli, Usage
from node.cli.tables import table, wrap
from node.cli.triage.decisions import decide

LIKE = f"aggregator merge --like '{EXAMPLE}'"
MERGED, PLANNED = 10, 50  # matches that are listed after a merge, and in a dry run


def merge(
    cli: Cli,
    name: str = "",
    other: str = "",
    further: Sequence[str] = (),
    like: str | None = None,
    service: str = "",
    dry_run: bool = False,
) -> Answer:
    if like is not None:
        if name:
            raise Usage(f"--like takes one text and no ERROR. Put the text in quotes:\n  {LIKE}")
        request = PatternRequest(text=like, service=service, dry_run=dry_run)
        return Answer(cli.node.merge_like(request), merge_text)
    if service or dry_run:
        raise Usage(f"{'--service' if service else '--dry-run'} needs a pattern:\n  {LIKE}")
    if not other:
        raise Usage(f"name at least two errors, or give a pattern:\n  {LIKE}")
    return decide(cli, "merge", name, other, further=further)


def merge_text(merged: PatternMerge) -> str:
    lines, name = [merge_summary(merged)], merged.pattern.name[:NAME]
    if merged.matches and (merged.changed or merged.dry_run):
        shown = merged.matches[: PLANNED if merged.dry_run else MERGED]
        rows = [(each.group[:NAME], each.total, each.service, each.title) for each in shown]
        lines += ["", table(("ERROR", "TIMES", "SERVICE", "TITLE"), rows, "")]
        more = len(merged.matches) - len(shown)
        lines += [f"and {more:,} more; --json lists all", ""] if more else [""]
    for remark in merge_remarks(merged):
        lines += [line for part in remark.split("\n") for line in wrap(safe(part.replace("`", "")), 0)]
    if merged.dry_run:
        return "\n".join([*lines, "Nothing was changed, because of --dry-run."])
    lines.append(f"All machines count later matches as {name}.")
    return "\n".join([*lines, f"To undo this: aggregator split {name}"])


def split(cli: Cli, name: str, other: str = "") -> Answer:
    return decide(cli, "split", name, other)


def patterns(cli: Cli) -> Answer:
    return Answer(cli.node.patterns(), patterns_text)


def patterns_text(found: Sequence[PatternRow]) -> str:
    rows = [
        (
            each.name[:NAME],
            f"in {each.part_of[:NAME]}" if each.part_of else count_text(each.total, each.at_least),
            kind_text(each),
            each.service or ("" if each.learned else "(all)"),
            each.text,
        )
        for each in found
    ]
    return table(
        ("PATTERN", "TIMES", "KIND", "SERVICE", "TEXT"), rows, f"No patterns. To add one:\n  {LIKE}"
    )
