"""A maintainer closes issues as duplicates of each other and reopens them, and the fleet must follow."""

from typing import TYPE_CHECKING

from aggregator.github.markers import read_issue_marker
from aggregator.knowledge.totals import filed_number
from aggregator.state import canonical
from tests.simulation.checks import KEY
from tests.unit.factories import name

if TYPE_CHECKING:
    from tests.simulation.director import Stage


def mark_duplicate(stage: Stage, error: int, other: int, *, in_words: bool) -> None:
    """Close the issue of `error` as a duplicate of the issue of `other`, if both are open."""
    github, numbers = stage.github, _list_issues(stage)
    duplicate, original = numbers.get(name(error)), numbers.get(name(other))
    if not {duplicate, original} <= {each.number for each in github.open_issues()}:
        return
    github.touched.add(name(error))
    stage.originals[duplicate] = original
    if in_words:
        github.comment(duplicate, f"Duplicate of #{original}")
        github.close(duplicate, "not_planned")
    else:
        github.close(duplicate, "duplicate", duplicate_of=original)


def reopen_duplicate(stage: Stage, error: int) -> None:
    number = _list_issues(stage).get(name(error))
    if stage.originals.pop(number, None):
        stage.github.reopen(number)


def duplicates_are_merged(stage: Stage) -> None:
    """Exactly the marked issues must be closed, and every node must count each error in the last original."""
    if not stage.follows_duplicates:
        return
    for group, number in _list_issues(stage).items():
        is_open, last = stage.github.issues[number].issue.open, number
        assert is_open == (number not in stage.originals), f"the fleet has closed or reopened #{number}"
        while last in stage.originals:
            last = stage.originals[last]
        for node in stage.nodes.values():
            shared = node.known.shared
            counted = filed_number(canonical(shared, group), stage.github.repository, shared)
            assert counted == last, (
                f"{node.place} counts the error of #{number} in #{counted}, not in #{last}"
            )


def _list_issues(stage: Stage) -> dict[str, int]:
    """The issue that the claim of each error names."""
    github = stage.github
    markers = {number: read_issue_marker(KEY, each.issue.body) for number, each in github.issues.items()}
    return {
        marker[0]: number
        for number, marker in markers.items()
        if marker and github.refs[marker[0]][-1].number == number
    }
