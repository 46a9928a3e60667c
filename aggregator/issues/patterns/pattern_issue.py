"""Turns the oldest issue of a pattern's members into the issue of the pattern, and back after a split.

Until an issue shows the pattern, people judge only its own message. So its closing says nothing about the others:

| the issue of a member | action |
|---|---|
| was declined, and a node joined it before that was recorded | the member leaves the pattern |
| is the oldest, and closed as fixed while another one is open | reopen it; the others close as its duplicates |
| is the one that stays open | it gets the pattern, the whole count and, unless a person changed it, the title |
"""

import re
from collections.abc import Mapping
from functools import partial

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.github.calls import (
    Compute,
    EditIssue,
    Issue,
    ReadIssue,
    Steps,
    ask,
    save_decision,
    try_ask,
)
from aggregator.github.failures import Failure
from aggregator.issues.bundles import Bundle
from aggregator.issues.creating.compose import read_sample_of
from aggregator.issues.kinds.choice import kind_of
from aggregator.issues.kinds.interface import IssuePlan, Remark
from aggregator.issues.life.closings import Case, find_meaning, is_duplicate, note_reopening
from aggregator.issues.life.filed import Filed, FiledIssue
from aggregator.issues.life.review import CHANGED, DECLINED, draw, may_edit
from aggregator.issues.life.turns import change_issue
from aggregator.issues.listing import read_open
from aggregator.issues.patterns.pattern_text import (
    read_shown_pattern,
    with_pattern_line,
    write_pattern_line,
)
from aggregator.issues.task import FilingSettings
from aggregator.issues.text import heading, issue_status, render, status_text
from aggregator.issues.text.late_trace import find_unedited_gap
from aggregator.issues.text.mute_note import with_mute
from aggregator.issues.text.newer_note import keep_newer_note
from aggregator.publishing.titles import is_published_form
from aggregator.records.record import ErrorRecord
from aggregator.state import SharedState, canonical, joined, kinds
from aggregator.state.lookups import pattern_of, patterns_of
from aggregator.state.patterns import is_automatic

Issues = Mapping[FiledIssue, Issue]

_ENDING = re.compile(r"(?:, called by \S+| \([sp]1-[0-9a-f]+\))\Z")  # see `compose.tell_apart`


def _by_pattern(filed: Filed, issues: Issues, settings: FilingSettings) -> dict[str, list[FiledIssue]]:
    """The issues that have or show a pattern, by canonical group, the oldest first."""
    found: dict[str, list[FiledIssue]] = {}
    for each in sorted(issues, key=lambda each: each.number):
        has_pattern = pattern_of(filed.shared, each.group) or read_shown_pattern(issues[each].body)
        if has_pattern and not filed.suppressed(each.group) and may_edit(filed, issues[each], settings):
            found.setdefault(canonical(filed.shared, each.group), []).append(each)
    return found


def _is_closed_alone(issue: Issue) -> bool:
    return not issue.open and not is_duplicate(issue) and not read_shown_pattern(issue.body)


def release_declined(filed: Filed, issues: Issues, settings: FilingSettings) -> Steps[set[str]]:
    """Returns the canonical groups that have lost a member. Their tasks are outdated."""
    changed = set[str]()
    for group, members in _by_pattern(filed, issues, settings).items():
        for each in members:
            issue, merge = issues[each], filed.shared.find(kinds.MERGE, group, each.group)
            if not (merge and is_automatic(merge) and _is_closed_alone(issue)):
                continue
            case = Case(group, each.number, settings, filed, set())
            if (yield from find_meaning(case, issue)) == "declined":
                yield from save_decision(kinds.SUPPRESS, each.group, filed.repository, value=DECLINED)
                yield from save_decision(kinds.MERGE, group, each.group, value=None)
                changed.add(group)
    return changed


def reopen_oldest(
    filed: Filed, issues: Issues, settings: FilingSettings
) -> Steps[dict[FiledIssue, Issue]]:
    """Returns the issues that it has reopened."""
    reopened: dict[FiledIssue, Issue] = {}
    for group, (oldest, *others) in _by_pattern(filed, issues, settings).items():
        other = next((each.number for each in others if issues[each].open), 0)
        if not other or not _is_closed_alone(issues[oldest]) or not filed.is_main(group, oldest.number):
            continue
        try:
            if issue := (yield from _reopen(Case(group, oldest.number, settings, filed, set()), other)):
                reopened[oldest] = issue
        except Failure:
            continue  # one issue must not hold up the run
    return reopened


def _reopen(case: Case, other: int) -> Steps[Issue | None]:
    repository = case.filed.repository
    issue = yield from try_ask(ReadIssue(repository, case.number))  # the list may lag
    if issue is None or not _is_closed_alone(issue) or not (yield from read_open(repository, other)):
        return None
    if (yield from find_meaning(case, issue)) == "declined":
        return None
    text = f"A pattern has joined this error with #{other}, which was still open. This issue now stands for both."
    remark = Remark(f"pattern-{issue.number}-{other}", text)
    yield from change_issue(case, issue, IssuePlan(Reason.REOPENED, open=True, remark=remark))
    yield from note_reopening(case, issue)
    return replace(issue, open=True, state_reason="reopened", closed_at=0.0)


def show_patterns(filed: Filed, issues: Issues, settings: FilingSettings, now: float) -> Steps[None]:
    """Raises nothing: the next run does what has failed."""
    outdated: list[FiledIssue] = []
    for members in _by_pattern(filed, issues, settings).values():
        kept = next((each for each in members if issues[each].open), None)
        if kept and _is_outdated(filed.shared, kept.group, issues[kept]):
            outdated.append(kept)
    for each in draw(outdated, CHANGED, now):
        try:
            yield from _rewrite(filed, each, settings, now)
        except Failure as failure:
            if failure.stops:
                return


def _is_outdated(shared: SharedState, group: str, issue: Issue) -> bool:
    """A filer that lacks some decisions leaves the work of a better informed one alone."""
    pattern, shown = pattern_of(shared, group), read_shown_pattern(issue.body)
    if shown is None:
        return pattern is not None
    if pattern and pattern.name == shown.name:
        return pattern.split != shown.split or len(joined(shared, group)) > shown.groups
    former = patterns_of(shared).get(shown.name)
    return bool(former and (pattern or former.split or shared.find(kinds.MERGE, shown.name, group)))


def _rewrite(filed: Filed, known: FiledIssue, settings: FilingSettings, now: float) -> Steps[None]:
    bundle = filed.bundle(canonical(filed.shared, known.group), now)
    if bundle is None or kind_of(bundle).has_phases:
        return
    totals = filed.own_totals(known.group)
    sample = yield from read_sample_of(known.group, totals[0] if totals else bundle.total)
    issue = yield from try_ask(ReadIssue(filed.repository, known.number))  # the list may lag
    if issue is None or not issue.open or not _is_outdated(filed.shared, known.group, issue):
        return
    shown = read_shown_pattern(issue.body)
    if shown and (former := patterns_of(filed.shared).get(shown.name)):
        totals = [replace(bundle.total, title=former.title)]
    earlier = [replace(bundle, total=each) for each in totals]
    title = yield from ask(Compute(partial(_choose_title, issue, bundle, earlier, sample, settings)))
    body = yield from ask(Compute(partial(_write_body, issue, bundle, sample, now, settings)))
    body = with_mute(body, filed.shared.read(kinds.MUTE, bundle.group))
    if len(body) <= issue_status.BODY_CHARS:
        yield from ask(EditIssue(issue.repository, issue.number, body=body, title=title))


def _choose_title(
    issue: Issue,
    bundle: Bundle,
    earlier: list[Bundle],
    sample: ErrorRecord | None,
    settings: FilingSettings,
) -> str | None:
    """None: the title stays. It is a person's unless one of the `earlier` bundles gives it."""
    ours = {
        title
        for each in earlier
        for record in (sample, None)
        for title in (
            heading.title(each, record, settings),
            heading.format_title(each.total.title, each, record, settings),
        )
    }
    old, new = _ENDING.sub("", issue.title), heading.title(bundle, sample, settings)
    return new if old != new and any(is_published_form(old, title) for title in ours) else None


def _write_body(
    issue: Issue, bundle: Bundle, sample: ErrorRecord | None, now: float, settings: FilingSettings
) -> str:
    body, url = issue.body, settings.url_of(bundle.repository)
    # With the former title, the gap would look edited.
    if gap := find_unedited_gap(issue, bundle.total):
        body = body[: gap.start()] + render.describe_gap(bundle.total) + body[gap.end() :]
    status = issue_status.status_of(bundle, now, issue_status.read_status(body))
    body = keep_newer_note(
        body, issue_status.replace_status(body, status_text.status_line(bundle, status, url))
    )
    return with_pattern_line(
        body, write_pattern_line(bundle.pattern, len(bundle.groups), sample, settings.variables)
    )
