"""The kinds of decisions that this version understands.

A node keeps and passes on every well-formed decision. Readers see only those that pass this table, so a decision of a
later version does no harm. Never give an existing kind a value that an earlier version refuses: add a kind.

Names in a subject are separated by a space. All numbers in a value are integers, because they have one encoding in
every language. Digests need that.
"""

from collections.abc import Callable
from typing import Annotated, Any, Literal, NamedTuple, TypedDict

import msgspec

from aggregator.state.aftermath import Aftermath
from aggregator.state.ci import CiError, Cursor, PullRound, Summary
from aggregator.state.closing import Closing, Predecessor
from aggregator.state.conversation import Conversation, RoundRequest
from aggregator.state.cover import CauseName, Cover
from aggregator.state.entries import Decision
from aggregator.state.erasures import Cutoff
from aggregator.state.fixes import AgentRun, BrokenCheck, FixRequest, MergedFix, ShownDiff
from aggregator.state.jobs import ScheduledJob
from aggregator.state.news import Announcement
from aggregator.state.patterns import Pattern
from aggregator.state.pull import PullRecord
from aggregator.state.rules import Rule
from aggregator.state.standing import Standing
from aggregator.state.triage import Assigned, Deed, IssueLog, Resolution

MACHINE_CHARS = 64  # of a host name: what Linux allows

Whole = Annotated[int, msgspec.Meta(ge=0, lt=2**40)]


class Kind(NamedTuple):
    names: int | None  # in the subject; None: any number
    accepts: Callable[[Any], bool]  # checks a value


class Mute(TypedDict):
    """`has_known_condition` lists the conditions. With any other one, the group stays muted."""

    until: str


class SettingValue(TypedDict):
    value: Any  # as in the configuration file; the node checks it
    at: Annotated[int, msgspec.Meta(ge=0, lt=2**37)]  # Unix seconds


class LastFiler(TypedDict):
    peer: str
    paused: bool


def has_type(expected: Any) -> Callable[[Any], bool]:
    """A check for values of this type. A map may have further fields."""

    def accepts(value: Any) -> bool:
        try:
            msgspec.convert(value, expected)
        except msgspec.ValidationError:
            return False
        return True

    return accepts


def is_host_name(value: Any) -> bool:
    return isinstance(value, str) and 0 < len(value) <= MACHINE_CHARS and value.isprintable()


# Each comment names the subject, then the value.
KINDS = {
    # group: until when
    "mute": Kind(1, has_type(Mute)),
    # group: Unix seconds; occurrences until then do not make the group due
    "forget": Kind(1, has_type(Whole)),
    # group, repository: the name of the reason why it is never filed again there
    "suppress": Kind(2, has_type(str)),
    # group, repository: a number that is raised to file the group again
    "generation": Kind(2, has_type(Whole)),
    # group, repository: the last closing of its issue
    "closing": Kind(2, has_type(Closing)),
    # group: the last order to resolve it
    "resolve": Kind(1, has_type(Resolution)),
    # group, repository: earlier closings of its issue, written by the filer
    "issue-log": Kind(2, has_type(IssueLog)),
    # group, repository: the assignees of its issue, written by the filer
    "assignees": Kind(2, has_type(Assigned)),
    # group, peer id: the last commands that this node carried out
    "commands": Kind(2, has_type(list[Deed])),
    # group, repository: the issue that its next one links
    "predecessor": Kind(2, has_type(Predecessor)),
    # repository: the name that it had before
    "renamed": Kind(1, has_type(str)),
    # repository: the id of the last comment whose command was carried out
    "obeyed": Kind(1, has_type(int)),
    # repository: how far its runs were read
    "ci-cursor": Kind(1, has_type(Cursor)),
    # repository, hash of a workflow's path: its latest runs
    "ci-workflow": Kind(2, has_type(Summary)),
    # group: whether it is broken, fixed or flaky
    "ci-error": Kind(1, has_type(CiError)),
    # group, repository: how often a CI failure has returned after a merged fix
    "pull-round": Kind(2, has_type(PullRound)),
    # group of its missed runs: a scheduled job
    "job": Kind(1, has_type(ScheduledJob)),
    # two groups, in order: true if they are one bug
    "merge": Kind(2, has_type(bool)),
    # its name: the messages that are counted under that name
    "pattern": Kind(1, has_type(Pattern)),
    # its name: who hears of which errors
    "rule": Kind(1, has_type(Rule)),
    # a scope: Unix milliseconds; its samples until then are erased
    "erase": Kind(1, has_type(Cutoff)),
    # group: the outage that covers it
    "outage": Kind(1, has_type(Cover)),
    # outage: the words in its title
    "cause": Kind(1, has_type(CauseName)),
    # group, repository: its last return of which a notification was sent
    "announced": Kind(2, has_type(Announcement)),
    # key, and for an entry of a table its quoted name: a setting of the whole fleet
    "setting": Kind(None, has_type(SettingValue)),
    # These two are signed, and `cluster/replica.py` checks them when they arrive.
    "member": Kind(None, has_type(Any)),
    "ban": Kind(None, has_type(Any)),
    # peer id: the host name of the machine, written by its own node
    "machine": Kind(1, is_host_name),
    # peer id: Unix seconds of its clean stop; its own node writes it, and withdraws it when it runs again
    "goodbye": Kind(1, has_type(Whole)),
    # repository: the node that filed there last; that node withdraws it when its issues are turned off
    "filer": Kind(1, has_type(LastFiler)),
    # group, repository: its pull request, written by the filer
    "pull": Kind(2, has_type(PullRecord)),
    # group, repository: the `why` of the waiting fix that an operator has approved
    "approve": Kind(2, has_type(str)),
    # group, repository: the last diff that waited for an approval
    "shown": Kind(2, has_type(ShownDiff)),
    # repository: why the check of the coding agent cannot run there
    "broken-check": Kind(1, has_type(BrokenCheck)),
    # `comment-ID` or `review-ID`, repository: a person has asked for a fix, or for a change of it
    "round-request": Kind(2, has_type(RoundRequest)),
    # group, repository: a person has asked for its fix
    "request": Kind(2, has_type(FixRequest)),
    # group, repository: the recent runs of the coding agent
    "agent": Kind(2, has_type(list[AgentRun])),
    # number of a pull request, repository: its fix, for reports
    "merged": Kind(2, has_type(MergedFix)),
    # group, repository: the rounds on its pull request
    "conversation": Kind(2, has_type(Conversation)),
    # number of a pull request, repository: the outcome of its merge, and its revert
    "aftermath": Kind(2, has_type(Aftermath)),
    # group, repository: the checks, reviews and conflicts of its open pull request
    "standing": Kind(2, has_type(Standing)),
    # repository: the newest pull requests that Copilot was asked to review
    "reviewed": Kind(1, has_type(list[int])),
    # fixer: Unix seconds; earlier pull requests of this fixer do not count against it
    "breaker": Kind(1, has_type(Whole)),
    # `fleet`: with `stop` no node changes anything on GitHub; `close` also closes our pull requests
    "panic": Kind(1, has_type(Literal["stop", "close"])),
}


def is_valid_decision(decision: Decision) -> bool:
    """Whether this version understands a decision."""
    kind, names = KINDS.get(decision.kind), decision.subject.split(" ")
    if kind is None or not all(names) or kind.names not in (None, len(names)):
        return False
    return decision.value is None or kind.accepts(decision.value)


def has_known_condition(mute: Any) -> bool:
    match mute:
        case (
            {"until": "forever"}
            | {"until": "rate", "count": int()}  # ends with more occurrences than that in one window
            | {"until": "release", "release": str()}  # ends with an occurrence in that release
            | {"until": "environment", "environment": str()}
        ):
            return True
        case _:
            return False
