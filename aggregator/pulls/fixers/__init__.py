"""Functions that repair one kind of cause each, if they are certain of it.

This file lists them. Begin with `yaml_tabs`, a short one. `engine` hands all other errors to a coding agent.
"""

from collections.abc import Callable, Mapping
from itertools import product

from aggregator.ci.logs.facts import read_facts
from aggregator.ci.workflows import is_workflow
from aggregator.pulls.failed_job import find_program_errors
from aggregator.pulls.fix import Checkout, Fix, Fixer, NoFix
from aggregator.pulls.fixers.ci.code_style import repair_style
from aggregator.pulls.fixers.ci.removed_step import restore_step
from aggregator.pulls.fixers.ci.runner_needs import find_missing, require_listed
from aggregator.pulls.fixers.ci.workflow import repair_workflow
from aggregator.pulls.fixers.environment_example import add_to_environment_example
from aggregator.pulls.fixers.executable import make_executable
from aggregator.pulls.fixers.node_package import add_node_package, find_node_importer, find_node_lists
from aggregator.pulls.fixers.python.package import (
    add_python_package,
    find_python_importer,
    find_python_lists,
)
from aggregator.pulls.fixers.python.version_limit import limit_version
from aggregator.pulls.fixers.yaml_tabs import replace_yaml_tabs
from aggregator.records.record import ErrorRecord

FIXERS: Mapping[str, Fixer] = {
    "python-package": add_python_package,
    "version-limit": limit_version,
    "node-package": add_node_package,
    "environment-example": add_to_environment_example,
    "executable": make_executable,
    "yaml-tabs": replace_yaml_tabs,
    "code-style": repair_style,
}


def find_fix(record: ErrorRecord, checkout: Checkout) -> Fix | None:
    """The fix of the first fixer that is certain."""
    try:
        return search_fix(record, checkout)
    except NoFix:
        return None


def search_fix(record: ErrorRecord, checkout: Checkout) -> Fix | None:
    """As `find_fix`, but raises `NoFix` if a fixer can say why there is none."""
    facts = read_facts(record)
    # In a CI job the formatter comes first, because it is the most frequent cause. A removed step explains a
    # missing package better than a guess does. Other changes of the workflow file come last.
    if facts and (fix := repair_style(record, checkout) or restore_step(facts, checkout)):
        return fix
    checkout = checkout._replace(
        history=tuple(old for old in checkout.history if not is_workflow(old.path))
    )
    refusals = list[NoFix]()
    for error, fixer in product(_find_errors(record), FIXERS.values()):
        try:
            fix = fixer(error, checkout)
        except NoFix as refusal:
            refusals.append(refusal)
            continue
        if fix and (fix.closes or not facts):  # an example of a variable makes no job green
            return fix
    if facts and (fix := repair_workflow(facts, "\n".join(record.logs), checkout)):
        if fix.fixer == "workflow-install":
            require_listed(facts, _find_errors(record), checkout.files)
        return fix
    if refusals:
        raise refusals[0]
    return None


def choose_history(record: ErrorRecord, checkout: Checkout) -> list[str]:
    """The files whose earlier texts `search_fix` can use for this error."""
    facts, lists = read_facts(record), _find_paths(record, checkout, find_python_lists, find_node_lists)
    if (
        facts
        and find_missing(facts)
        and is_workflow(facts.workflow)
        and facts.workflow in checkout.files
    ):
        return [*lists, facts.workflow]
    return lists


def find_importers(record: ErrorRecord, checkout: Checkout) -> list[str]:
    """The files whose date `search_fix` can use for this error."""
    return _find_paths(record, checkout, find_python_importer, find_node_importer)


def _find_paths(
    record: ErrorRecord,
    checkout: Checkout,
    *finders: Callable[[ErrorRecord, Mapping[str, str]], list[str]],
) -> list[str]:
    for error, find in product(_find_errors(record), finders):
        try:
            if paths := find(error, checkout.files):
                return paths
        except NoFix:
            continue
    return []


def _find_errors(record: ErrorRecord) -> list[ErrorRecord]:
    facts = read_facts(record)
    return list(find_program_errors(record, facts)) if facts else [record]
