"""Functions that repair one kind of cause each, if they are certain of it."""

from collections.abc import Mapping

from aggregator.ci.facts import JobFacts, read_facts
from aggregator.pulls.failed_job import find_program_errors
from aggregator.pulls.fix import Checkout, Fix, Fixer
from aggregator.pulls.fixers.code_style import repair_style
from aggregator.pulls.fixers.environment_example import add_to_environment_example
from aggregator.pulls.fixers.executable import make_executable
from aggregator.pulls.fixers.node_package import add_node_package
from aggregator.pulls.fixers.python_package import add_python_package
from aggregator.pulls.fixers.workflow import repair_workflow
from aggregator.pulls.fixers.yaml_tabs import replace_yaml_tabs
from aggregator.records.record import ErrorRecord

FIXERS: Mapping[str, Fixer] = {
    "python-package": add_python_package,
    "node-package": add_node_package,
    "environment-example": add_to_environment_example,
    "executable": make_executable,
    "yaml-tabs": replace_yaml_tabs,
    "code-style": repair_style,
}


def find_fix(record: ErrorRecord, checkout: Checkout) -> Fix | None:
    """The fix of the first fixer that is certain."""
    if facts := read_facts(record):
        return _repair_job(record, facts, checkout)
    fixes = (fixer(record, checkout) for fixer in FIXERS.values())
    return next(filter(None, fixes), None)


def _repair_job(record: ErrorRecord, facts: JobFacts, checkout: Checkout) -> Fix | None:
    """The formatter comes first, because it is the most frequent cause. The workflow file comes last."""
    if fix := repair_style(record, checkout):
        return fix
    for error in find_program_errors(record, facts):
        fix = find_fix(error, checkout)
        if fix and fix.closes:  # an example of a variable makes no job green
            return fix
    return repair_workflow(facts, "\n".join(record.logs), checkout)
