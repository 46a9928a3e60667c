"""Whether the conditions of one rule match some occurrences. `rules` combines the rules of a fleet."""

import re
from unicodedata import normalize

from aggregator.base import limits
from aggregator.base.rule import Rule
from aggregator.counts.facets import Facet

_LABEL = re.compile(r"(?<=failed: )(?:FAILED|FAIL:?|ERROR:|[Ee]rror:|E|>|●) ")
_MASKS = {
    "<path>": re.compile(r"[\w.\-]*(?:/|\.[a-z])[\w./\-]*"),
    "<n>": re.compile(r"\d+(?:\.\d+)*"),
}


def rule_matches(rule: Rule, facet: Facet) -> bool:
    return (
        fits(rule.service, facet.service)
        and (fits(rule.environment, facet.environment) if facet.environment else not rule.environment)
        and fits(rule.severity, limits.SEVERITIES[facet.severity])
        and (fits(rule.title, facet.title) or _fits_masked(rule.title, facet))
    )


def tells_apart(rule: Rule, service: str, title: str, other: str) -> bool:
    """Whether the rule may match an error of this service under its `title`, but not under the `other` one."""
    return fits(rule.service, service) and fits(rule.title, title) and not fits(rule.title, other)


def fits(condition: str, text: str) -> bool:
    """Only `*` is special, because titles are full of `[` and `?`."""
    if not condition:
        return True
    text, (start, *parts) = _fold(text), _fold(condition).split("*")
    if not parts or not text.startswith(start):
        return text == start
    position = len(start)
    for part in parts[:-1]:
        if (found := text.find(part, position)) < 0:
            return False
        position = found + len(part)
    return text.endswith(parts[-1], position)


def _fits_masked(condition: str, facet: Facet) -> bool:
    """Earlier releases masked the titles of CI errors, and kept labels. Rules for such titles still apply."""
    if not facet.service.startswith("ci/"):
        return False
    condition, title = _LABEL.sub("", condition), facet.title
    for placeholder, values in _MASKS.items():
        if placeholder in condition:
            condition, title = values.sub(placeholder, condition), values.sub(placeholder, title)
    return fits(condition, title)


def _fold(text: str) -> str:
    """A title has full-width forms of characters such as `@`, but people see and type the plain ones."""
    return normalize("NFKC", text).casefold()
