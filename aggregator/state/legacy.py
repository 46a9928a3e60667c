"""The decisions that version 0.1.0 accepts. It refuses all others, so a sync with such a node leaves them out."""

from aggregator.state.entries import Decision
from aggregator.state.kinds import has_known_condition, is_valid_decision
from aggregator.state.pull import PullRecord

LEGACY_VERSION = "0.1.0"
LEGACY_KINDS = {
    "mute", "forget", "suppress", "generation", "merge", "member", "ban", "machine", "pull", "approve", "breaker",
    "panic",
}  # fmt: skip


def legacy_accepts(decision: Decision) -> bool:
    if decision.kind not in LEGACY_KINDS or not is_valid_decision(decision):
        return False
    if decision.value is None:
        return True
    if decision.kind == "pull":
        return set(decision.value) <= set(PullRecord.__struct_fields__)
    return decision.kind != "mute" or has_known_condition(decision.value)
