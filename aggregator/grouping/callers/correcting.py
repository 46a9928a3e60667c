"""Makes the decisions about callers consistent, after nodes have made them without knowing of each other.

| what has happened | correction |
|---|---|
| A person muted, resolved or split an error while another node joined it. | The error leaves its head. |
| Two nodes chose different heads for one caller. | The `caller` decision that wins stays, and the other merge ends. |
| A head has joined another head. | Its callers follow, so that `split` separates exactly one caller. |
| Two errors have joined each other. | The smaller name becomes the head. |

A correction depends only on the shared state, never on counts or samples. So all nodes end with the same decisions.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from aggregator.state import Decision, SharedState, joined, kinds
from aggregator.state.callers import MUTED_WITH, Caller, is_by_person, is_join, make_join_origin
from aggregator.state.declaration import Change
from aggregator.state.lookups import callers_of, find_link, list_merges, list_names
from aggregator.state.patterns import AUTOMATIC


def write_caller(shared: SharedState, name: str, caller: Caller) -> list[Decision]:
    """The decisions that give this error `caller.head` as its head. An empty head separates it."""
    decisions = [shared.decide(*kinds.CALLER.change(name, value=caller), AUTOMATIC)]
    return decisions + _align_merges(shared, name, caller.head)


def correct_caller(shared: SharedState, name: str) -> list[Decision]:
    """The decisions that correct the join of this error. Commit them, and ask again until there are none."""
    caller = callers_of(shared).get(name)
    head = _choose_head(shared, name)
    if caller and caller.head != head:
        return write_caller(shared, name, replace(caller, head=head))
    decisions = _align_merges(shared, name, head)
    copy = shared.find(
        kinds.MUTE, name
    )  # Releases 0.28.0 and 0.29.0 copied the head's mute to each caller.
    if not head and copy and copy.value and is_join(copy):
        decisions += _withdraw_copied_mutes(shared, name)
    return decisions


def _choose_head(shared: SharedState, name: str) -> str:
    """The end of the chain of heads that begins at this error. It is empty if the error itself is that end."""
    chain = [name]
    while head := _read_valid_head(shared, chain[-1]):
        head = list_names(shared, head)[-1]
        if head in chain:
            chain.append(min(chain[chain.index(head) :]))
            break
        chain.append(head)
    return "" if chain[-1] == name else chain[-1]


def _read_valid_head(shared: SharedState, name: str) -> str:
    head = _read_head(shared, name)
    if not head or find_link(shared, name) or _has_own_order(shared, name, head):
        return ""
    for merge in filter(is_by_person, list_merges(shared, name)):
        other = _name_other(merge, name)
        # A person may also have split it from its earlier head, which has since joined the same bug.
        if other == head or (not merge.value and _read_head(shared, other) == head):
            return ""
    return head


def _read_head(shared: SharedState, name: str) -> str:
    """Unlike `find_head`, it does not ask for the merge, which may still be on its way."""
    caller = callers_of(shared).get(name)
    return caller.head if caller else ""


def _has_own_order(shared: SharedState, name: str, head: str) -> bool:
    """Whether a person has decided about this error alone. The head would hide that decision."""
    mute, decision = shared.read(kinds.MUTE, name), shared.find(kinds.MUTE, name)
    if mute and decision and is_by_person(decision) and not _is_muted_with(shared, mute, head):
        return True
    order = shared.read(kinds.RESOLVE, name)
    return bool(shared.read(kinds.FORGET, name) or (order and not order.issues and not order.undo))


def _is_muted_with(shared: SharedState, mute: Mapping[str, object], head: str) -> bool:
    """A mute that an earlier release has stored for all names of a bug does not name the head."""
    return bool(mute.get(MUTED_WITH) == head or mute == shared.read(kinds.MUTE, head))


def _align_merges(shared: SharedState, name: str, head: str) -> list[Decision]:
    """Make the merge with `head`, and withdraw each join of this error that no `caller` decision asks for."""
    changes: list[Change] = []
    present = shared.find(kinds.MERGE, head, name) if head else None
    if head and not (present and present.value and is_join(present)):
        changes.append(kinds.MERGE.change(head, name, value=True))
    for merge in list_merges(shared, name):
        other = _name_other(merge, name)
        if merge.value and is_join(merge) and other != head and _read_head(shared, other) != name:
            changes.append(kinds.MERGE.change(name, other, value=None))
    return [decision for each in changes for decision in _override(shared, each)]


def _withdraw_copied_mutes(shared: SharedState, name: str) -> list[Decision]:
    """The later names of a renamed caller have copies of their own."""
    names = [each for each in sorted(joined(shared, name)) if name in list_names(shared, each)]
    changes = [kinds.MUTE.change(each, value=None) for each in names if shared.read(kinds.MUTE, each)]
    return [decision for each in changes for decision in _override(shared, each)]


def _override(shared: SharedState, change: Change) -> list[Decision]:
    """The decision for this change, unless a person's decision outranks it."""
    kind, subject, value = change
    decision = Decision(kind, subject, value, 1, make_join_origin(shared.decision(kind, subject)))
    return [decision] if shared.is_news(decision) else []


def _name_other(merge: Decision, name: str) -> str:
    first, second = merge.names
    return second if first == name else first
