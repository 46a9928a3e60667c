"""The findings of `doctor` about the CI watch."""

from node.api.schemas.status import Finding
from node.api.services import Services
from node.ci.api import find_ci_problems
from node.ops.doctor.case import problem


def examine_watch(services: Services) -> list[Finding]:
    return [problem("ci", *each) for each in find_ci_problems(services)]
