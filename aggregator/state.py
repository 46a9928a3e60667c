"""Replicated data that is not counts: which errors have issues, and the decisions of operators.

All nodes end with the same entries, whatever the order in which they hear of them:

- A `Fact` about an issue only rises: pending < claimed < filed. The lower issue number wins.
- A `Decision` replaces another one about the same subject if its version is higher. Decisions are never deleted.

The facts are a cache of what GitHub knows. They may save a request, but they never allow a node to create an issue.

| kind of decision | subject | value |
|---|---|---|
| `mute` | group | until when, see below |
| `forget` | group | Unix seconds, whole: occurrences until then do not make the group due |
| `suppress` | group, repository | the name of the reason why it is never filed again there |
| `generation` | group, repository | number: raised to file the group again |
| `merge` | two groups, in order | true: they are one bug |
| `member`, `ban` | see `cluster/membership.py` | signed |
| `machine` | peer id | the host name of the machine, written by its own node |
| `pull` | group, repository | a `PullRecord`, written by the node that files there |
| `approve` | group, repository | the `why` of the waiting fix that an operator has approved |
| `breaker` | fixer | Unix seconds, whole: earlier pull requests of this fixer do not count against it |
| `panic` | `fleet` | `stop`: no node changes anything on GitHub; `close`: and our pull requests are closed |

| value of `mute` | it ends when the group occurs |
|---|---|
| `{"until": "forever"}` | never |
| `{"until": "rate", "count": 9}` | more often than that in one window |
| `{"until": "release", "release": "1.2"}` | in that release |
| `{"until": "environment", "environment": "production"}` | in that environment |

Names in a subject are separated by a space. All numbers in a value are integers, because they have one encoding in
every language. Digests need that.
"""

import hashlib
from collections.abc import Callable, Container, Iterator
from enum import IntEnum
from typing import Annotated, Any, Literal, NamedTuple, TypeVar

import msgspec
from msgspec.msgpack import encode

from aggregator.counts.history import DAY
from aggregator.counts.tally import Moment

T = TypeVar("T")

BUCKETS = 64
MODULUS = 2**128


class IssueState(IntEnum):
    PENDING = 1
    CLAIMED = 2
    FILED = 3


class FactKey(NamedTuple):
    repository: Annotated[str, msgspec.Meta(min_length=1, max_length=192)]
    group: Annotated[str, msgspec.Meta(min_length=1, max_length=64)]
    # Raised when an operator refiles the group, or when it occurs again and gets a new issue.
    generation: Annotated[int, msgspec.Meta(ge=0, lt=2**31)] = 0


class Fact(msgspec.Struct, frozen=True, array_like=True):
    state: IssueState
    since: Moment  # when the group became due, or when its issue was filed
    number: Annotated[int, msgspec.Meta(ge=0, lt=2**53)] = 0  # of the issue


class Decision(msgspec.Struct, frozen=True, array_like=True):
    """An order of an operator. The table at the beginning of this file lists the kinds."""

    kind: Annotated[str, msgspec.Meta(max_length=32)]
    subject: Annotated[str, msgspec.Meta(min_length=1, max_length=256)]
    value: Any  # plain data, all numbers integers; None: withdrawn
    version: Annotated[int, msgspec.Meta(ge=1, lt=2**53)]
    origin: str  # peer id of the node where it was made

    def rank(self) -> tuple[int, str, bytes]:
        return self.version, self.origin, encode(self.value, order="deterministic")


class PullRecord(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The pull request about one group, or why there is none.

    | state | meaning |
    |---|---|
    | none | there is none so far: `why`. The node looks again |
    | assigned | Copilot has the issue; `number` is its pull request, once it has one |
    | refused | there is none, and none will be proposed: `why` |
    | waiting | for an operator, or for the pull request `after`, which changes the same files |
    | draft, ready | it is open |
    | failed | it is open; its checks failed, and a person must decide |
    | merged, merged-changed | as we proposed it, or with commits of people |
    | rejected, ignored | closed by a person, or by us because nobody looked at it |
    """

    state: Literal[
        "none",
        "assigned",
        "refused",
        "waiting",
        "draft",
        "ready",
        "failed",
        "merged",
        "merged-changed",
        "rejected",
        "ignored",
    ]
    fixer: str = ""
    at: int = 0  # Unix seconds: when it was proposed
    number: int = 0
    attempt: int = 0  # commits that we have proposed
    head: str = ""  # the last one of them
    title: str = ""
    files: tuple[str, ...] = ()  # that it changes
    checks: Literal["", "green", "red"] = ""  # how they ended for the first time; empty: undecided
    why: str = ""
    after: int = 0
    reopened: bool = False  # by a person, so we do not close it for its age
    releases: tuple[tuple[int, str], ...] = ()  # that failed before the merge, each with its user id


def join(a: Fact, b: Fact) -> Fact:
    """The result of two facts about one issue: the same whatever the order, and however often."""
    if (a.state is IssueState.FILED) != (b.state is IssueState.FILED):
        return max(a, b, key=lambda fact: fact.state)
    return Fact(
        state=max(a.state, b.state),
        since=min(a.since, b.since),
        number=min(a.number, b.number),
    )


class SharedState:
    """All facts and decisions that this node knows. Commit a change before you put it here."""

    def __init__(self) -> None:
        self.sums = Sums()
        self._facts: dict[FactKey, Fact] = {}
        self._by_group: dict[str, list[FactKey]] = {}
        self._decisions: dict[str, dict[str, Decision]] = {}  # by kind, by subject
        self._derived: dict[str, Any] = {}  # by kind
        self._changed: set[str] = set()

    def put_fact(self, key: FactKey, fact: Fact) -> bool:
        """Merge a fact. Returns whether anything changed."""
        old = self._facts.get(key)
        new = join(old, fact) if old else fact
        if new == old:
            return False
        if old is None:
            self._by_group.setdefault(key.group, []).append(key)
        self._facts[key] = new
        self.sums.replace(("fact", key), old, new)
        return True

    def put_decision(self, decision: Decision) -> bool:
        """Merge a decision. Returns whether anything changed."""
        if not self.is_news(decision):
            return False
        kind, subject = decision.kind, decision.subject
        of_kind = self._decisions.setdefault(kind, {})
        self.sums.replace(("decision", kind, subject), of_kind.get(subject), decision)
        of_kind[subject] = decision
        self._derived.pop(kind, None)
        self._changed.update(subject.split(" "))  # some subjects name two groups
        return True

    def remove_decision(self, decision: Decision) -> None:
        """Forget a decision that no other node accepts. Otherwise the nodes would never agree."""
        del self._decisions[decision.kind][decision.subject]
        self.sums.replace(("decision", decision.kind, decision.subject), decision, None)
        self._derived.pop(decision.kind, None)

    def is_news(self, decision: Decision) -> bool:
        """Whether `put_decision` would change anything."""
        old = self._decision(decision.kind, decision.subject)
        return old is None or decision.rank() > old.rank()

    def decide(self, kind: str, subject: str, value: Any, origin: str) -> Decision:
        """Make a decision that replaces the one that is known. Commit it, then call `put_decision`."""
        old = self._decision(kind, subject)
        version = old.version + 1 if old else 1
        return Decision(kind, subject, value, version, origin)

    def mark_changed(self, group: str) -> None:
        """Let the next run look at this group, because another node says that it has an issue."""
        self._changed.add(group)

    def take_changed(self) -> set[str]:
        """The groups with new decisions or issues since the last call."""
        changed, self._changed = self._changed, set()
        return changed

    def value(self, kind: str, subject: str) -> Any:
        """The value of a decision. None if there is none, or if it was withdrawn."""
        decision = self._decision(kind, subject)
        return decision.value if decision else None

    def _decision(self, kind: str, subject: str) -> Decision | None:
        return self._decisions.get(kind, {}).get(subject)

    def decisions(self, kind: str | None = None) -> Iterator[Decision]:
        """All decisions, or those of one kind."""
        for each in self._decisions if kind is None else (kind,):
            yield from self._decisions.get(each, {}).values()

    def derived(self, kind: str, make: Callable[[Iterator[Decision]], T]) -> T:
        """`make` of all decisions of a kind, cached until one of them changes. Each kind has only one `make`."""
        if kind not in self._derived:
            self._derived[kind] = make(self.decisions(kind))
        return self._derived[kind]

    def fact(self, key: FactKey) -> Fact | None:
        return self._facts.get(key)

    def facts(self) -> Iterator[tuple[FactKey, Fact]]:
        return iter(self._facts.items())

    def facts_about(self, group: str) -> Iterator[tuple[FactKey, Fact]]:
        """The facts about one group, in all repositories and generations."""
        for key in self._by_group.get(group, ()):
            yield key, self._facts[key]

    def waiting(self) -> set[str]:
        """The groups that are due and have no issue yet."""
        groups: set[str] = set()
        for key, fact in self._facts.items():
            if fact.state is not IssueState.FILED:
                groups.add(key.group)
        return groups

    def active(self, now: float) -> set[str]:
        """The groups that wait, or got an issue within a day. Their users decide whose turn it is."""
        return self.waiting().union(
            key.group for key, fact in self._facts.items() if now - fact.since < DAY
        )


class Sums:
    """Sums over the entries by bucket. Two nodes compare them to find entries that one of them lacks."""

    def __init__(self) -> None:
        self._totals = [0] * BUCKETS

    def replace(self, name: tuple[Any, ...], old: Any, new: Any) -> None:
        """The entry with this name changed from `old` to `new`. None: there was or is none."""
        bucket = bucket_of(name)
        total = self._totals[bucket]
        if new:
            total += _mark(name, new)
        if old:
            total -= _mark(name, old)
        self._totals[bucket] = total % MODULUS

    def all(self) -> list[bytes]:
        """The sum of each bucket, 16 bytes."""
        return [total.to_bytes(16) for total in self._totals]

    def total(self) -> bytes:
        """One hash over all buckets, 16 bytes."""
        return hashlib.sha256(b"".join(self.all())).digest()[:16]


def bucket_of(name: tuple[Any, ...]) -> int:
    data = encode(name)
    return hashlib.sha256(data).digest()[0] % BUCKETS


def _mark(name: tuple[Any, ...], value: Any) -> int:
    data = encode((name, value), order="deterministic")
    return int.from_bytes(hashlib.sha256(data).digest()[:16])


NAMES = {  # in a subject
    "mute": 1,
    "forget": 1,
    "suppress": 2,
    "generation": 2,
    "merge": 2,
    "machine": 1,
    "pull": 2,
    "approve": 2,
    "breaker": 1,
    "panic": 1,
}
MACHINE_CHARS = 64  # of a host name: what Linux allows


def is_valid_decision(decision: Decision) -> bool:
    """Whether a decision from another node can be used. `cluster/replica.py` checks the values of members and bans."""
    names = decision.subject.split(" ")
    if not all(names):
        return False
    if decision.kind in ("member", "ban"):
        return True
    if NAMES.get(decision.kind) != len(names):
        return False
    return decision.value is None or _is_value(decision)


def _is_value(decision: Decision) -> bool:
    match decision.kind, decision.value:
        case "mute", {"until": "forever"}:
            return True
        case "mute", {"until": "rate", "count": int()}:
            return True
        case "mute", {"until": "release", "release": str()}:
            return True
        case "mute", {"until": "environment", "environment": str()}:
            return True
        case ("suppress" | "approve", str()) | ("merge", bool()) | ("panic", "stop" | "close"):
            return True
        case "pull", value:
            return read_pull(value) is not None
        case "forget" | "generation" | "breaker", int(number):
            return 0 <= number < 2**40
        case "machine", str(name):
            return 0 < len(name) <= MACHINE_CHARS and name.isprintable()
        case _:
            return False


def read_pull(value: Any) -> PullRecord | None:
    """The value of a `pull` decision; None if there is none."""
    try:
        return msgspec.convert(value, PullRecord)
    except msgspec.ValidationError:
        return None


def is_stopped(shared: SharedState) -> bool:
    """Whether an operator has stopped everything that the fleet does on GitHub."""
    return shared.value("panic", "fleet") is not None


def merge_subject(a: str, b: str) -> str:
    """The subject of the decision that two groups are one bug."""
    return " ".join(sorted((a, b)))


def issue_subject(group: str, repository: str) -> str:
    """The subject of a decision about the issue of a group in one repository."""
    return f"{group} {repository.lower()}"


def joined(shared: SharedState, group: str) -> frozenset[str]:
    """All groups that are one bug with `group`, itself included."""
    return shared.derived("merge", _merged).get(group) or frozenset((group,))


def _merged(decisions: Iterator[Decision]) -> dict[str, frozenset[str]]:
    """For each merged group, all groups that are one bug with it."""
    groups: dict[str, frozenset[str]] = {}
    for decision in decisions:
        if decision.value:
            whole = frozenset[str]()
            for name in decision.subject.split(" "):
                whole |= groups.get(name) or {name}
            groups.update(dict.fromkeys(whole, whole))
    return groups


def canonical(shared: SharedState, group: str) -> str:
    """The smallest name among merged groups. Every node uses it for all of them."""
    return min(joined(shared, group))


def generation_of(shared: SharedState, group: str, repository: str) -> int:
    return shared.value("generation", issue_subject(group, repository)) or 0


def is_muted(
    shared: SharedState,
    group: str,
    in_window: int,
    releases: Container[str],
    environments: Container[str],
) -> bool:
    """Whether a group is muted now. `in_window`: occurrences in the busiest window. The others: where it occurred."""
    match shared.value("mute", group):
        case {"until": "forever"}:
            return True
        case {"until": "rate", "count": int(count)}:
            return in_window <= count
        case {"until": "release", "release": str(release)}:
            return release not in releases
        case {"until": "environment", "environment": str(environment)}:
            return environment not in environments
        case _:
            return False


def machine_name(shared: SharedState, peer: str) -> str:
    """The host name of a machine, or `machine ` and the end of its peer id if the name is unknown."""
    return shared.value("machine", peer) or f"machine {peer[-6:]}"
