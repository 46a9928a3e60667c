"""`aggregator ci analyze`: why a job failed. It needs no node."""

import sys
import textwrap
from collections.abc import Sequence
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from aggregator.base.commands import show
from aggregator.base.text import escape_controls
from aggregator.ci.logs.advice import split_advice
from aggregator.ci.logs.analyze import CHUNK, Analysis, Analyzer
from aggregator.ci.logs.own_commands import choose_fixer, name_fixer
from aggregator.ci.logs.patterns import Matcher
from aggregator.redact import redact_lines, redact_text
from node.ci.cli.address import read_address
from node.ci.patterns import find_patterns_file, load_matchers, warn_of_disabled
from node.cli.command import Answer, Cli, Problem, Usage

TESTS = 10  # that people see
ARCHIVES = (b"PK\x03\x04", b"\x1f\x8b")


def analyze(
    cli: Cli, file: str = "", run_id: int | str = 0, repository: str = "", patterns: Path | None = None
) -> Answer:
    if bool(file) == bool(run_id):
        raise Usage("name either a log file (- for standard input), or a run with --run ID")
    own = load_matchers(patterns or find_patterns_file(cli.loaded))
    if file and not file.startswith(("https://", "http://")):
        found = redact(read_log(file, Analyzer(own)))
        warn_of_disabled(own)
        return Answer(summarize(found, own), describe(found, own=own))
    address = read_address(run_id or file, repository)
    from node.ci.cli.run import analyze_run  # takes a moment

    failed = analyze_run(cli, repository, run_id or file, partial(Analyzer, own))
    warn_of_disabled(own)
    if not failed:
        raise Problem(f"run {address.id} has no failed job")
    jobs = [(redact_text(name), redact(each)) for name, each in failed]
    jobs.sort(key=lambda job: -job[1].confidence)
    value = summarize(jobs[0][1], own) | {
        "jobs": [{"job": name, **summarize(each, own)} for name, each in jobs]
    }
    return Answer(value, "\n\n".join(describe(each, name, own) for name, each in jobs))


def read_log(file: str, analyzer: Analyzer) -> Analysis:
    try:
        with nullcontext(sys.stdin.buffer) if file == "-" else Path(file).open("rb") as stream:
            data = stream.read(CHUNK)
            if data.startswith(ARCHIVES):
                raise Problem(f"{file} is an archive: unpack it, and name the log of the failed job")
            while data:
                analyzer.feed(data)
                data = stream.read(CHUNK)
    except OSError as error:
        remedy = (
            f"For a run, use --run {file}"
            if file.isdecimal() or "/runs/" in file
            else "Name the log of one job"
        )
        raise Problem(f"cannot read {file}: {error.strerror}. {remedy}") from None
    return analyzer.finish()


def redact(found: Analysis) -> Analysis:
    return replace(
        found,
        key_lines=tuple(replace(line, text=redact_text(line.text)) for line in found.key_lines),
        excerpt="\n".join(redact_lines(found.excerpt.split("\n"))),
        step=redact_text(found.step),
        command="\n".join(redact_lines(found.command.split("\n"))),
        tests=tuple(map(redact_text, found.tests)),
    )


def find_fixer(found: Analysis, own: Sequence[Matcher]) -> Matcher | None:
    lines = [*(line.text for line in found.key_lines), *found.excerpt.split("\n")]
    return choose_fixer(found.category, lines, own)


def summarize(found: Analysis, own: Sequence[Matcher]) -> dict[str, Any]:
    if (table := find_fixer(found, own)) is None:
        return found.summary()
    fixer = {
        "name": name_fixer(table.name),
        "command": table.pattern.command,
        "check": table.pattern.check,
    }
    return found.summary() | {"fixer": fixer}


def describe(found: Analysis, job: str = "", own: Sequence[Matcher] = ()) -> str:
    more = len(found.tests) - TESTS
    advice, command = split_advice(found.advice)
    rows = {
        "Job": [job],
        "Step": [found.step],
        "Category": [f"{found.category} (confidence {found.confidence:.0%})"],
        "Tests": [*found.tests[:TESTS], f"and {more} more" if more > 0 else ""],
        "Advice": [*textwrap.wrap(advice, 70), *textwrap.indent(command, "  ").split("\n")],
    }
    if table := find_fixer(found, own):
        rows["Fixer"] = [name_fixer(table.name)]
        rows["Command"] = show(table.pattern.command).split("\n")
        rows["Check"] = show(table.pattern.check).split("\n")
    lines = [
        f"{'' if at else name:<10}{text}" for name in rows for at, text in enumerate(rows[name]) if text
    ]
    if found.key_lines:
        lines += ["", "Key lines, the best first:"]
        lines += [f"{each.number:>7} | {each.text}" for each in found.key_lines]
        lines += ["", "Excerpt:", *(f"  | {line}".rstrip() for line in found.excerpt.split("\n"))]
    return "\n".join(escape_controls(line.expandtabs()) for line in lines)
