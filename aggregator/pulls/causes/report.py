"""The causes of errors over time, and how well each fixer does."""

from collections import Counter
from collections.abc import Mapping
from statistics import median

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.base.text import rfc3339, truncate
from aggregator.github.calls import SaveDecision
from aggregator.knowledge.deploys.releases import find_spans
from aggregator.knowledge.totals import Knowledge, all_totals, signatures_of
from aggregator.output.categories import Category
from aggregator.pulls.causes.classify import Model, classify
from aggregator.pulls.causes.figures import CauseRow, FixerRow, FixReport
from aggregator.pulls.comments.requests import TITLE_BYTES, read_request
from aggregator.pulls.reverts.reverted import is_revert
from aggregator.state import PullRecord, SharedState, canonical, kinds
from aggregator.state.fixes import MergedFix

MERGED = ("merged", "merged-changed")
# A merged fix of these fixers proves the cause. That of a coding agent does not say what it was.
PROVEN: Mapping[str, Category] = {
    "python-package": "dependency_missing",
    "node-package": "dependency_missing",
    "environment-example": "environment_variable",
    "executable": "permission_denied",
    "yaml-tabs": "yaml_syntax",
}


def note_merge(
    group: str,
    repository: str,
    record: PullRecord,
    at: float,
    known: Knowledge,
    is_partial: bool = False,
) -> Slowly[SaveDecision]:
    totals = yield from all_totals(signatures_of(group, known), known)
    request = read_request(known.shared, group, repository)
    since = min((total.first for total in totals), default=request.at if request else 0)
    title = truncate(totals[0].title, TITLE_BYTES) if totals else ""
    fix = MergedFix(
        group, record.fixer, title, record.checks == "green", int(since), int(at), is_partial=is_partial
    )
    return SaveDecision(*kinds.MERGED.change(record.number, repository, value=fix))


def note_return(shared: SharedState, group: str, repository: str) -> list[SaveDecision]:
    """An error has reopened its issue, so its merged fixes did not last."""
    return [
        SaveDecision(*kinds.MERGED.change(number, place, value=replace(fix, came_back=True)))
        for (number, place), fix in find_merged(shared).items()
        if canonical(shared, fix.group) == group
        and place == repository.lower()
        and not (fix.came_back or fix.is_partial)
    ]


def merged_fixes(shared: SharedState) -> dict[str, MergedFix]:
    """By `number repository`."""
    return {kinds.MERGED.subject.join(*names): fix for names, fix in find_merged(shared).items()}


def find_merged(shared: SharedState) -> dict[tuple[int, str], MergedFix]:
    """By number and repository. Version 0.1.0 recorded no times. A revert is no fix."""
    found = {
        subject: MergedFix(group, record.fixer, "", record.checks == "green", 0, 0)
        for subject, (group, record) in _proposed(shared).items()
        if record.state in MERGED
    }
    noted = shared.items(kinds.MERGED)
    return found | {(number, place): fix for number, place, fix in noted if not is_revert(fix.group)}


def _proposed(shared: SharedState) -> dict[tuple[int, str], tuple[str, PullRecord]]:
    return {
        (each.number, place): (group, each)
        for group, place, each in shared.items(kinds.PULL)
        if each.number and not is_revert(group)
    }


def make_report(
    known: Knowledge, model: Model, own: Mapping[str, str] | None = None
) -> Slowly[FixReport]:
    """`own`: the team's categories, by group."""
    return FixReport((yield from count_causes(known, model, own)), count_fixes(known.shared))


def proven_causes(shared: SharedState) -> dict[str, Category]:
    """By the title of the error."""
    lasting = (fix for fix in find_merged(shared).values() if fix.title and not fix.came_back)
    return {fix.title: PROVEN[fix.fixer] for fix in lasting if fix.fixer in PROVEN}


def list_groups(known: Knowledge) -> set[str]:
    return {canonical(known.shared, each) for each in (*known.ledger.groups(), *known.history.groups())}


def count_causes(
    known: Knowledge, model: Model, own: Mapping[str, str] | None = None
) -> Slowly[list[CauseRow]]:
    """An error counts in each month in which it occurred. Of expired errors, only those with a merged fix are known."""
    titles, months = dict[str, str](), dict[str, Counter[str]]()
    for group in list_groups(known):
        yield
        for _, counts in find_spans(signatures_of(group, known), known.ledger, known.history):
            titles[group] = counts.title or titles.get(group, "")
            months.setdefault(group, Counter())[_month(counts.first)] += counts.count
    for fix in merged_fixes(known.shared).values():
        if fix.title:
            group = canonical(known.shared, fix.group)
            titles.setdefault(group, fix.title)
            months.setdefault(group, Counter()).setdefault(_month(fix.since), 0)
    proven = proven_causes(known.shared)
    errors, occurrences = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
    for group, title in titles.items():
        yield
        cause = (own or {}).get(group) or proven.get(title) or classify(title, model).category
        for month, count in months[group].items():
            errors[month, cause] += 1
            occurrences[month, cause] += count
    return [CauseRow(*key, errors[key], occurrences[key]) for key in sorted(errors)]


def _month(moment: float) -> str:
    return rfc3339(moment)[:7]


def count_fixes(shared: SharedState) -> list[FixerRow]:
    merged = find_merged(shared)
    others = [record for subject, (_, record) in _proposed(shared).items() if subject not in merged]
    rows = list[FixerRow]()
    for fixer in sorted({each.fixer for each in (*merged.values(), *others)}):
        own = [fix for fix in merged.values() if fix.fixer == fixer]
        green = [fix.green for fix in own]
        green += [each.checks == "green" for each in others if each.fixer == fixer]
        times = [max(fix.at - fix.since, 0) for fix in own if fix.at and fix.since]
        came_back, seconds = sum(fix.came_back for fix in own), median(times) if times else None
        rows.append(FixerRow(fixer or "unknown", len(green), sum(green), len(own), came_back, seconds))
    return rows
