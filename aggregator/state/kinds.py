"""The kinds of decisions that this version understands.

A node keeps and passes on every well-formed decision. Readers see only those that pass this table, so a decision of a
later version does no harm. Never give an existing kind a value that an earlier version refuses: add a kind.

All numbers in a value are integers, because they have one encoding in every language. Digests need that.
"""

from collections.abc import Callable
from typing import Annotated, Any, Literal, NamedTuple, NotRequired, TypedDict, cast

import msgspec

from aggregator.base import limits
from aggregator.base.rule import Rule
from aggregator.state.aftermath import Aftermath
from aggregator.state.callers import Caller
from aggregator.state.ci import CiError, Cursor, PullRound, Summary
from aggregator.state.closing import Closing, Predecessor
from aggregator.state.conversation import Conversation, RoundRequest
from aggregator.state.cover import CauseName, Cover
from aggregator.state.declaration import (
    OF_FLEET,
    OF_GROUP,
    OF_ISSUE,
    OF_NAME,
    OF_PEER,
    OF_PULL,
    OF_REPOSITORY,
    OF_TWO_GROUPS,
    OF_TWO_NAMES,
    OF_WORDS,
    Declared,
    has_type,
)
from aggregator.state.duplicates import DuplicateMark
from aggregator.state.entries import Decision
from aggregator.state.erasures import Cutoff
from aggregator.state.fixes import Absence, AgentRun, BrokenCheck, FixRequest, MergedFix, ShownDiff
from aggregator.state.invitations import InvitationUse
from aggregator.state.job_machines import JobMachine
from aggregator.state.jobs import ScheduledJob
from aggregator.state.links import Beginning, Version
from aggregator.state.news import Announcement
from aggregator.state.patterns import Pattern
from aggregator.state.provenance import Provenance
from aggregator.state.pull import PullRecord
from aggregator.state.returns import ReleaseReturn
from aggregator.state.rules import Retitling
from aggregator.state.runs import ServiceRuns
from aggregator.state.standing import Standing
from aggregator.state.triage import Assigned, Deed, IssueLog, Labelled, Resolution

MACHINE_CHARS = limits.MACHINE_CHARS

Whole = Annotated[int, msgspec.Meta(ge=0, lt=2**40)]
Stop = Literal["stop", "close"]


class Kind(NamedTuple):
    names: int | None  # in the subject; None: any number
    accepts: Callable[[Any], bool]  # checks a value


class Mute(TypedDict):
    """`lookups.is_muted` lists the conditions. With any other one, the group stays muted.

    The mute of a caller may also have the key `callers.MUTED_WITH`. An inherited mute has a further key, which
    `aggregator.issues.triage.mutes` explains.
    """

    until: str
    ends: NotRequired[object]  # Unix seconds
    reason: NotRequired[object]
    count: NotRequired[object]
    release: NotRequired[object]
    environment: NotRequired[object]


class SettingValue(TypedDict):
    value: Any  # as in the configuration file; the node checks it
    at: Annotated[int, msgspec.Meta(ge=0, lt=2**37)]  # Unix seconds


class LastFiler(TypedDict):
    peer: str
    paused: bool
    settings: NotRequired[dict[str, str]]  # the shared settings that it overrides, as in its presence


def is_host_name(value: Any) -> bool:
    return isinstance(value, str) and 0 < len(value) <= MACHINE_CHARS and value.isprintable()


# A comment describes the value, and before a colon the subject.
MUTE = Declared("mute", OF_GROUP, Mute)  # until when
# Unix seconds; occurrences until then do not make the group due
FORGET = Declared("forget", OF_GROUP, int, has_type(Whole))
# the name of the reason why it is never filed again there
SUPPRESS = Declared("suppress", OF_ISSUE, str)
# a number that is raised to file the group again
GENERATION = Declared("generation", OF_ISSUE, int, has_type(Whole))
CLOSING = Declared("closing", OF_ISSUE, Closing)  # the last closing of its issue
# whether a person has closed the issue of this very group as a duplicate, written by the filer
DUPLICATE = Declared("duplicate", OF_ISSUE, DuplicateMark)
RESOLVE = Declared("resolve", OF_GROUP, Resolution)  # the last order to resolve it
# earlier closings of its issue, written by the filer
ISSUE_LOG = Declared("issue-log", OF_ISSUE, IssueLog)
# Unix seconds: its first occurrence according to its issue, if that is older than all counts
FIRST_SEEN = Declared(
    "first-seen", OF_GROUP, int, has_type(Annotated[int, msgspec.Meta(ge=0, lt=2**37)])
)
# the first release in which it came back, after each of its last fixes
RETURNS = Declared("returns", OF_GROUP, list[ReleaseReturn])
# the assignees of its issue, written by the filer
ASSIGNEES = Declared("assignees", OF_ISSUE, Assigned)
# the labels that the filer gave its new issue, if it used a person's account
LABELS = Declared("labels", OF_ISSUE, Labelled)
# the failing line, its last changes and its owners, written by the filer
PROVENANCE = Declared("provenance", OF_ISSUE, Provenance)
# group, peer id: the last commands that this node carried out
COMMANDS = Declared("commands", OF_TWO_NAMES, list[Deed])
PREDECESSOR = Declared("predecessor", OF_ISSUE, Predecessor)  # the issue that its next one links
RENAMED = Declared("renamed", OF_REPOSITORY, str)  # the name that it had before
# the id of the last comment whose command was carried out
OBEYED = Declared("obeyed", OF_REPOSITORY, int)
CI_CURSOR = Declared("ci-cursor", OF_REPOSITORY, Cursor)  # how far its runs were read
# repository, hash of a workflow's path: its latest runs
CI_WORKFLOW = Declared("ci-workflow", OF_TWO_NAMES, Summary)
CI_ERROR = Declared("ci-error", OF_GROUP, CiError)  # whether it is broken, fixed or flaky
# how often a CI failure has returned after a merged fix
PULL_ROUND = Declared("pull-round", OF_ISSUE, PullRound)
JOB = Declared("job", OF_GROUP, ScheduledJob)  # a scheduled job, under the group of its missed runs
# The names are a job's group and a shard. The value has the last run of each machine in that shard.
JOB_MACHINES = Declared("job-machines", OF_TWO_NAMES, list[JobMachine])
# The subject is the group of the error that names the machines that have stopped running a job.
JOB_MISSING = Declared("job-missing", OF_GROUP, ScheduledJob)
RUNS = Declared("runs", OF_NAME, ServiceRuns)  # the recent releases of a service in one environment
MERGE = Declared("merge", OF_TWO_GROUPS, bool)  # true if they are one bug
# newer name, older name: the first occurrence under the newer name (see `links`)
CONTINUES = Declared("continues", OF_TWO_NAMES, Beginning)
# new name, old name: the version of this program that gave the new name (see `links`)
UPGRADED = Declared("upgraded", OF_TWO_NAMES, str, has_type(Version))
# newer name, older name: the titles of a linked error, if a rule needs them
RETITLED = Declared("retitled", OF_TWO_NAMES, Retitling)
CALLER = Declared("caller", OF_GROUP, Caller)  # its calls, and the error that it has joined
PATTERN = Declared("pattern", OF_NAME, Pattern)  # the messages that are counted under that name
RULE = Declared("rule", OF_NAME, Rule)  # who hears of which errors
# a scope: Unix milliseconds; its samples until then are erased
ERASE = Declared("erase", OF_NAME, int, has_type(Cutoff))
OUTAGE = Declared("outage", OF_GROUP, Cover)  # the outage that covers it
CAUSE = Declared("cause", OF_NAME, CauseName)  # outage: the words in its title
# its last return of which a notification was sent
ANNOUNCED = Declared("announced", OF_ISSUE, Announcement)
# key, and for an entry of a table its quoted name: a setting of the whole fleet
SETTING = Declared("setting", OF_WORDS, SettingValue)
# These two are signed, and `cluster/replica.py` checks them when they arrive.
MEMBER = Declared("member", OF_WORDS, object)
BAN = Declared("ban", OF_WORDS, object)
# the id of a reusable invitation: how it was used
INVITATION = Declared("invitation", OF_NAME, InvitationUse)
# a trouble: Unix seconds of its last notification
WARNED = Declared("warned", OF_NAME, int, has_type(Whole))
# the host name of the machine, written by its own node
MACHINE = Declared("machine", OF_PEER, str, is_host_name)
# The value is the Unix time of a clean stop. The node withdraws it when it runs again (see `cluster/absence.py`).
GOODBYE = Declared("goodbye", OF_PEER, int, has_type(Whole))
# the node that filed there last; that node withdraws it when its issues are turned off
FILER = Declared("filer", OF_REPOSITORY, LastFiler)
PULL = Declared("pull", OF_ISSUE, PullRecord)  # its pull request, written by the filer
# the `why` of the waiting fix that an operator has approved
APPROVE = Declared("approve", OF_ISSUE, str)
SHOWN = Declared("shown", OF_ISSUE, ShownDiff)  # the last diff that waited for an approval
# when the coding agent first and last failed to reach its model
MODEL_AWAY = Declared("model-away", OF_ISSUE, Absence)
# why the check of the coding agent cannot run there
BROKEN_CHECK = Declared("broken-check", OF_REPOSITORY, BrokenCheck)
# `comment-ID` or `review-ID`, repository: a person has asked for a fix, or for a change of it
ROUND_REQUEST = Declared("round-request", OF_ISSUE, RoundRequest)
REQUEST = Declared("request", OF_ISSUE, FixRequest)  # a person has asked for its fix
AGENT = Declared("agent", OF_ISSUE, list[AgentRun])  # the recent runs of the coding agent
MERGED = Declared("merged", OF_PULL, MergedFix)  # its fix, for reports
CONVERSATION = Declared("conversation", OF_ISSUE, Conversation)  # the rounds on its pull request
AFTERMATH = Declared("aftermath", OF_PULL, Aftermath)  # the outcome of its merge, and its revert
# the checks, reviews and conflicts of its open pull request
STANDING = Declared("standing", OF_ISSUE, Standing)
# the newest pull requests that Copilot was asked to review
REVIEWED = Declared("reviewed", OF_REPOSITORY, list[int])
# fixer: Unix seconds; earlier pull requests of this fixer do not count against it
BREAKER = Declared("breaker", OF_NAME, int, has_type(Whole))
# with `stop` no node changes anything on GitHub; `close` also closes our pull requests
PANIC: Declared[Stop, *tuple[()]] = Declared("panic", OF_FLEET, cast("type[Stop]", Stop))

# All that are declared above, by name.
KINDS = {
    each.name: Kind(each.count, each.accepts)
    for each in globals().values()
    if isinstance(each, Declared)
}


def is_valid_decision(decision: Decision) -> bool:
    """Whether this version understands a decision."""
    kind, names = KINDS.get(decision.kind), decision.subject.split(" ")
    if kind is None or not all(names) or kind.names not in (None, len(names)):
        return False
    return decision.value is None or kind.accepts(decision.value)
