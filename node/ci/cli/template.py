"""`aggregator ci template` prints the workflow that reports runs, or checks its list of workflows."""

import re
import sys
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from aggregator.ci.template import (
    ALLOW_PULLS,
    CLAIM_COMMAND,
    COMMAND,
    PACKAGE_VARIABLE,
    as_pattern,
    make_template,
    quote,
)
from aggregator.ci.workflows import EmptyWorkflow, ParsedWorkflow, Unsuitable
from node.api.words.answers import safe
from node.ci.settings import scope_of
from node.cli.command import PROBLEM, Answer, Cli, Problem
from node.cli.settings.fleet_settings import in_force, read_fleet
from node.config.typed import BadFileError, read_saved_text

FOLDER = ".github/workflows"
MAKE = f"aggregator ci template > {FOLDER}/report.yml"


class Header(msgspec.Struct):
    name: str = ""
    on: str | list[str] | dict[str, Any] = ""


class Trigger(msgspec.Struct):
    workflows: str | list[str] = []


class Workflow(NamedTuple):
    path: str
    name: str
    events: list[str]
    reports: list[str] | None  # the workflows that it reports; None: it is an ordinary one


def template(cli: Cli, check: bool = False, package: str = "", fix: bool = False) -> Answer:
    workflows, scope = (
        read_workflows(Path.cwd(), strict=check),
        scope_of(in_force(cli, read_fleet(cli)).config),
    )
    # A workflow that others only call has no runs of its own.
    ordinary = [each for each in workflows if each.reports is None and each.events != ["workflow_call"]]
    names = sorted({each.name for each in ordinary if scope.includes(each.path, each.name)})
    if check:
        return compare(names, [each for each in workflows if each.reports is not None])
    if not names:
        raise Problem(f"{FOLDER} has no workflow to report")
    if not package:
        print(f"note: set the repository variable {PACKAGE_VARIABLE}, or use --package", file=sys.stderr)
    if re.search(r"://[^/@:]*:[^/@]+@", package):
        print(
            "warning: the workflow will contain the password in --package.\n"
            f"  Remove it, and set the repository secret {PACKAGE_VARIABLE}_TOKEN instead",
            file=sys.stderr,
        )
    if fix:
        print(
            f"note: in the repository's Settings > Actions > General, turn on\n  {ALLOW_PULLS}",
            file=sys.stderr,
        )
    text = make_template(names, package.strip(), fix)
    return Answer({"workflows": names, "text": text}, text.rstrip())


def compare(names: list[str], reporters: list[Workflow]) -> Answer:
    if not reporters:
        raise Problem(f"no workflow runs `{COMMAND}`. To make one: {MAKE}")
    wanted, listed = (
        set(map(as_pattern, names)),
        {name for each in reporters for name in each.reports or ()},
    )
    changes = {"add": sorted(wanted - listed), "remove": sorted(listed - wanted)}
    path = safe(reporters[0].path)
    if wanted == listed:
        return Answer(changes, f"{path} lists all workflows.")
    lines = [f"  {verb} {quote(name)}" for verb, some in changes.items() for name in some]
    return Answer(changes, "\n".join([f"The list of workflows in {path} is outdated:", *lines]), PROBLEM)


def read_workflows(start: Path, *, strict: bool = True) -> list[Workflow]:
    """Unless `strict`, an invalid file is named after its path, as on GitHub."""
    folder = next((each / FOLDER for each in (start, *start.parents) if (each / FOLDER).is_dir()), None)
    if folder is None:
        raise Problem(f"there is no {FOLDER} here: run this in a checkout of the repository")
    files = sorted(
        each for each in folder.iterdir() if each.suffix in (".yml", ".yaml") and each.is_file()
    )
    workflows: list[Workflow | None] = []
    for file in files:
        try:
            workflows.append(read_workflow(file))
        except Problem as problem:
            if strict:
                raise
            print(
                f"warning: {problem}\nIt is listed by its path. Repair it, and run this again.",
                file=sys.stderr,
            )
            path = f"{FOLDER}/{file.name}"
            workflows.append(Workflow(path, path, [], None))
    return list(filter(None, workflows))


def read_workflow(file: Path) -> Workflow | None:
    """None: the file is empty, like the one into which a shell is about to write the template."""
    path = f"{FOLDER}/{file.name}"
    try:
        text = read_saved_text(file)
        parsed = ParsedWorkflow(text)
        if parsed.repeated:
            raise Unsuitable(f"it has the key `{parsed.repeated[0][-1]}` twice")
        if not parsed.data:
            raise Unsuitable("it needs the keys `on` and `jobs`")
        header = msgspec.convert(parsed.data, Header)
        reports = None
        is_ours = COMMAND in text or CLAIM_COMMAND in text
        if is_ours and isinstance(header.on, dict) and "workflow_run" in header.on:
            reports = as_list(msgspec.convert(header.on["workflow_run"], Trigger).workflows)
    except EmptyWorkflow:
        return None
    except BadFileError as error:
        raise Problem(safe(str(error))) from None
    except msgspec.ValidationError:
        why = "`name` must be a text, and `on` must name events"
    except Unsuitable as error:
        why = str(error)
    else:
        return Workflow(path, header.name or path, as_list(header.on), reports)
    raise Problem(f"{safe(path)} is not a valid workflow:\n  {safe(why)}")


def as_list(value: str | list[str] | dict[str, Any]) -> list[str]:
    return [value] if isinstance(value, str) else list(value)
