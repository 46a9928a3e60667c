"""Replicated data that is not counts: which errors have issues, and the decisions of operators.

Begin with `entries`, then `kinds`, which declares each kind of decision. `shared` holds them all, and `lookups`
answers common questions. Most other files define the value of one kind.
"""

from aggregator.state.declaration import issue_subject, merge_subject
from aggregator.state.entries import Decision, Fact, FactKey, IssueState, is_well_formed, join
from aggregator.state.kinds import MACHINE_CHARS, is_valid_decision
from aggregator.state.lookups import (
    canonical,
    generation_of,
    is_muted,
    is_stopped,
    joined,
    machine_name,
    machine_names,
    peers_named,
)
from aggregator.state.pull import PullRecord, read_pull
from aggregator.state.shared import SharedState
from aggregator.state.sums import BUCKETS, Sums, bucket_of

__all__ = [
    "BUCKETS",
    "MACHINE_CHARS",
    "Decision",
    "Fact",
    "FactKey",
    "IssueState",
    "PullRecord",
    "SharedState",
    "Sums",
    "bucket_of",
    "canonical",
    "generation_of",
    "is_muted",
    "is_stopped",
    "is_valid_decision",
    "is_well_formed",
    "issue_subject",
    "join",
    "joined",
    "machine_name",
    "machine_names",
    "merge_subject",
    "peers_named",
    "read_pull",
]
