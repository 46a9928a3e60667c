"""The command `split`, which undoes one kind of grouping and says what it has separated."""

from collections.abc import Iterator, Sequence

from aggregator.base.text import plural
from aggregator.grouping.patterns.splitting import Split, plan_shown_split, plan_split
from aggregator.grouping.renames.ending import unmute_split_errors
from aggregator.grouping.renames.linking import list_repositories
from aggregator.issues.life.filed import is_closed
from aggregator.issues.triage.orders import groups_of_issue, read_issue_name
from aggregator.issues.triage.undo import complete_split
from aggregator.knowledge.totals import filed_number
from aggregator.state import SharedState, canonical, joined, kinds
from aggregator.state.lookups import find_link, has_callers, is_split, pattern_of, patterns_of
from node.api.errors.index import ErrorIndex
from node.api.refusals import BadRequestError
from node.api.schemas.decisions import DecisionRequest, Ruled
from node.api.schemas.patterns import PatternRow
from node.api.services import Services
from node.api.triage.deeds import local_deed
from node.api.triage.pattern_list import PatternList
from node.api.words.answers import NAME
from node.api.words.decisions import NAMED, join_some, name_errors
from node.clock import run_in_slices


async def split(services: Services, request: DecisionRequest, user: str) -> Ruled:
    """Raises `UnknownNameError`, `BadRequestError` and `StoreError`."""
    shared, errors = services.known.shared, ErrorIndex(services)
    progress = await run_in_slices(errors.find_progress(errors.canonical(errors.find(request.subject))))
    group, other, (grouping, changes) = (_plan_shown if request.grouping else _plan)(errors, request)
    whole, names, pattern = canonical(shared, group), joined(shared, group), pattern_of(shared, group)
    was_muted = bool(shared.read(kinds.MUTE, whole))
    open_issues = {
        repository: filed_number(whole, repository, shared)
        for repository in list_repositories(shared, names)
        if not is_closed(shared, whole, repository)
    }
    if other and pattern and group == pattern.name:
        group, other = other, group  # The answer names the error that leaves.
    elif grouping == "link" and other and (link := find_link(shared, other)) and link.older == group:
        group, other = other, group
    changes = complete_split(
        shared, changes + unmute_split_errors(shared, changes), is_resolved=progress.is_resolved
    )
    deed = local_deed(services, "split", user)
    await services.state.decide_for_operator(
        "split", group, changes, deed=deed, groups=[group, other or whole]
    )

    if pattern:
        pattern = patterns_of(shared)[group if grouping == "pattern" else pattern.name]
    row = pattern and PatternList(services).describe(pattern)
    parts = sorted({canonical(shared, each) for each in names})
    others = [each for each in parts if each != canonical(shared, group)]
    if row and grouping == "pattern":
        notes = [*_describe_ended_pattern(shared, row, others)]
    elif row and row.name not in joined(shared, group):
        notes = [*_describe_leaving(group, row)]
    else:
        # The error that it has left may itself be merged under another canonical name.
        named = [other] if other and len(others) == 1 else others
        notes = [*_describe_separation(shared, grouping, group, named)]
    counted = [each for each in parts if not is_split(shared, each)]
    if others and was_muted:
        notes += _describe_mutes(shared, counted)
    notes += _describe_reopenings(shared, counted, open_issues)
    return Ruled(
        "split", group, None, [f"{kind} {about}" for kind, about, _ in changes], row, notes=notes
    )


def _plan(errors: ErrorIndex, request: DecisionRequest) -> tuple[str, str, Split]:
    shared, subject, second = errors.known.shared, request.subject, request.other
    group, other = errors.find(subject), second and errors.find(second)
    if not (other and plan_split(shared, group, other)):
        group, other = _find_row(errors, subject), second and _find_row(errors, second)
    if group == other:
        raise BadRequestError(f"{subject} and {second} name the same error: give only one")
    if planned := plan_split(shared, group, other):
        return group, other, planned
    if not other and pattern_of(shared, group):
        raise BadRequestError(f"the pattern {group} is already split; its counts keep that name")
    raise BadRequestError(f"{group} was not merged with {other or 'any other error'}")


def _plan_shown(errors: ErrorIndex, request: DecisionRequest) -> tuple[str, str, Split]:
    assert request.grouping
    shared, group = errors.known.shared, errors.find(request.subject)
    if not request.other and request.grouping != "pattern":
        raise BadRequestError(
            f"the grouping {request.grouping} needs `other`, the error to separate it from"
        )
    other = request.other and errors.find(request.other)
    if planned := plan_shown_split(shared, request.grouping, group, other):
        return group, other, planned
    if not other:
        reason = f"the pattern {group[:NAME]} has already ended"
    elif request.grouping == "callers":
        reason = f"the callers of {group[:NAME]} have changed since they were shown"
    elif other not in joined(shared, group):
        reason = f"{group[:NAME]} is already separate from {other[:NAME]}"
    else:
        reason = f"{group[:NAME]} and {other[:NAME]} are now grouped in another way"
    raise BadRequestError(reason)


def _find_row(errors: ErrorIndex, name: str) -> str:
    """The issue of a pattern stands for the pattern, also if it was created for one of its members."""
    shared, group, issue = errors.known.shared, errors.find(name), read_issue_name(name)
    pattern = pattern_of(shared, group)
    if not issue or not pattern or pattern.split:
        return group
    numbers = {filed_number(group, each, shared) for each in groups_of_issue(shared, *issue)}
    return pattern.name if issue[1] in numbers else group


def _describe_separation(
    shared: SharedState, grouping: str, group: str, others: Sequence[str]
) -> Iterator[str]:
    """`others` are the canonical names of the errors that are now separate from `group`."""
    name, named = group[:NAME], name_errors(others)
    if not others:
        yield f"That grouping of {name} has ended, but another one still makes them one error."
        yield f"To see it: aggregator show {name}"
    elif grouping == "caller":
        yield f"The caller {name} has left {named}, and is a separate error again."
    elif grouping == "callers":
        yield f"{name} is separate from its {plural(len(others), 'other caller')} again: {named}."
    else:
        yield f"{name} is separate from {named} again, because their {grouping} has ended."
    if len(others) > 1:
        yield "These are also separate from each other. To group some of them again, use `aggregator merge`."
    if others and grouping != "caller" and any(has_callers(shared, each) for each in (group, *others)):
        yield "The joined callers remain one error."


def _describe_leaving(member: str, pattern: PatternRow) -> Iterator[str]:
    yield f"{member[:NAME]} has left the pattern, with its own counts and all later ones."
    yield from _describe_own_counts(pattern)
    yield f"To undo this: aggregator merge {pattern.name[:NAME]} {member[:NAME]}"


def _describe_ended_pattern(
    shared: SharedState, pattern: PatternRow, members: Sequence[str]
) -> Iterator[str]:
    yield f"The pattern {pattern.name[:NAME]} has ended. It counts no later occurrences."
    if errors := [each for each in members if not is_split(shared, each)]:
        verb, their = ("is", "its") if len(errors) == 1 else ("are", "their")
        yield f"{plural(len(errors), 'error')} {verb} separate again, with {their} own counts."
        if not any(shared.read(kinds.MUTE, each) for each in errors):
            yield "Each gets its own issue at its threshold."
    yield from _describe_own_counts(pattern)
    for name in [each for each in errors if each in patterns_of(shared)][:NAMED]:
        yield f"Another pattern still applies. To end it, too: aggregator split {name[:NAME]}"


def _describe_own_counts(pattern: PatternRow) -> Iterator[str]:
    if pattern.own:
        yield f"{pattern.name[:NAME]} keeps the {plural(pattern.own, 'occurrence')} that it has counted itself."


def _describe_mutes(shared: SharedState, parts: Sequence[str]) -> Iterator[str]:
    """The whole error was muted before the split."""
    muted = [each for each in parts if shared.read(kinds.MUTE, each)]
    if muted:
        yield f"Still muted: {name_errors(muted)}."
    if unmuted := [each for each in parts if each not in muted]:
        yield f"No longer muted: {name_errors(unmuted)}."


def _describe_reopenings(
    shared: SharedState, parts: Sequence[str], open_issues: dict[str, int]
) -> Iterator[str]:
    """`open_issues` has the issue that stood for the whole error in each repository."""
    issues = [
        f"{repository}#{number}"
        for repository, kept in sorted(open_issues.items())
        for each in parts
        if (number := filed_number(each, repository, shared)) not in (0, kept)
        and not (shared.read(kinds.MUTE, each) or is_closed(shared, each, repository))
    ]
    if issues:
        verb, them = ("was", "it") if len(issues) == 1 else ("were", "them")
        yield f"If {join_some(issues)} {verb} closed only because of the grouping, the next run reopens {them}."
