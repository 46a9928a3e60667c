"""The work of each tick: which errors have become due, which tasks to file in which order, and when to run next.

When a group reaches its threshold, the shared state records it as *pending*. From then on it is due, whatever its
counts are. So it is not forgotten when its counts leave the lookback, or after a restart.

One tick: `begin` it, commit what is `newly_due`, and call `on_committed`. Then, for each repository in `tasks`, file
the `own_tasks`, or `leave` them to another node. `end` the tick with the outcomes. If it fails, `abort` it, and the
next one does all of its work again. Between two ticks, the node watches what it has `left` to another one.

A *partial* tick runs between two others. It files only some groups: critical errors (see `urgent`), and the updates for
which a run had no time.

Nothing here waits or writes: the daemon and the simulator carry out the same decisions. There may be thousands of
groups, so whatever looks at many of them does so in small steps (see `aggregator.base.steps`).
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.counts.affected import estimate
from aggregator.counts.summary import LOG_KEY_PREFIX, Brief, ErrorSummary
from aggregator.counts.tally import Total
from aggregator.github.failures import STOP
from aggregator.issues.due.allowance import CRITICAL
from aggregator.issues.due.overdue import Overdue
from aggregator.issues.due.rare_jobs import find_candidate_groups
from aggregator.issues.due.verdict import Verdict, judge
from aggregator.issues.faults.machines import with_held_errors
from aggregator.issues.kinds.choice import find_kind, kind_of
from aggregator.issues.task import FilingTask, Outcome
from aggregator.issues.text.content import Bundle, bundle, sketch
from aggregator.knowledge.totals import Knowledge, Policy, filed_number, known_brief, signatures_of
from aggregator.state import (
    Decision,
    Fact,
    FactKey,
    IssueState,
    SharedState,
    canonical,
    generation_of,
    kinds,
)
from aggregator.state.outages import outage_of

SOONEST = 1.0  # seconds between two runs
RESUMED = 200  # postponed updates that a partial tick takes up
# groups that wait in a repository; then there is room only for users who have fewer than another
WAITING = 5_000
# reasons to leave a task to another node for now
TO_ANOTHER = frozenset({Reason.NOT_ELECTED, Reason.NOT_SYNCED})
LIMITS = (Reason.CAP_REACHED, Reason.SHARE_REACHED)  # the wider one first
# decisions that may make something due
DECIDING = (
    kinds.MUTE.name,
    kinds.FORGET.name,
    kinds.RESOLVE.name,
    kinds.SUPPRESS.name,
    kinds.GENERATION.name,
    kinds.MERGE.name,
    kinds.CONTINUES.name,
    kinds.UPGRADED.name,
    kinds.CALLER.name,
)

Place = tuple[str, str]  # repository, group


class Tick(NamedTuple):
    """One tick, and the values that hold for all of it."""

    now: float  # Unix seconds
    changed: frozenset[str]  # groups with new counts or decisions since the last tick
    policy: Policy
    most: int  # due errors that are taken up at a time in one repository: the cap of a day
    nonce: Callable[[], str]
    is_partial: bool = False  # it is about the groups of `changed` alone


class Schedule:
    """All undone work, and the last outcome of each group. Only in memory: a new process looks at everything."""

    def __init__(self, known: Knowledge) -> None:
        self.outcomes: dict[Place, Outcome] = {}
        self.due: set[Place] = set()  # after the last run
        self.postponed: dict[
            str, None
        ] = {}  # groups whose update waits for a partial tick, the oldest first
        self._known = known
        self._changed: set[str] = set(known.ledger.groups())
        self._judged_by: object = None  # policy and decisions by which all groups were last judged
        self._led: set[str] = set()  # repositories for which this node was first at the last tick
        # by repository: filed groups that occurred during a pause
        self._missed = defaultdict[str, set[str]](set)
        # by repository: due at the last tick, and left to another node
        self._left: dict[str, list[FactKey]] = {}

    def begin(self, now: float, policy: Policy, most: int, nonce: Callable[[], str]) -> Tick:
        ledger, shared = self._known.ledger, self._known.shared
        changed = self._changed | ledger.groups_with(ledger.take_changed()) | shared.take_changed()
        self._changed = set()
        self._left.clear()
        return Tick(now, frozenset(changed), policy, max(most, 1), nonce)

    def begin_partial(self, tick: Tick) -> Tick:
        """The partial tick for the groups of `tick.changed`, and for the oldest postponed ones."""
        resumed = list(self.postponed)[:RESUMED]
        for group in resumed:
            del self.postponed[group]
        return tick._replace(changed=tick.changed.union(resumed), is_partial=True)

    def postpone(self, tasks: Iterable[FilingTask], outcomes: Iterable[Outcome]) -> None:
        """Keep the tasks of a run that have no outcome."""
        done = {each.group for each in outcomes}
        self.postponed |= {task.group: None for task in tasks if task.number and task.group not in done}

    def abort(self, tick: Tick) -> None:
        self._changed |= tick.changed
        self._led.clear()

    def newly_due(
        self, tick: Tick, overdue: Overdue | None = None
    ) -> Slowly[list[tuple[FactKey, Fact]]]:
        """The changed groups that became due. All groups, if a route, threshold or decision has changed."""
        unjudged = overdue.begin_run(tick.now) if overdue and not tick.is_partial else set[str]()
        groups = unjudged | tick.changed
        if not tick.is_partial:  # The check-in of a failed run may arrive after its error was judged.
            groups |= find_candidate_groups(self._known, tick.policy)
        if not tick.is_partial and self._judged_by != self._rules(tick):
            groups.update(self._known.ledger.groups())
        # A hold can end without a further occurrence, so the next tick judges the held groups again.
        return newly_due(
            self._known, groups, tick.policy, tick.now, self._changed.add, overdue if unjudged else None
        )

    def on_committed(self, tick: Tick) -> None:
        """All that is newly due in this tick is committed."""
        if not tick.is_partial:
            self._judged_by = self._rules(tick)

    def tasks(self, tick: Tick, *, may_sketch: bool = False) -> Slowly[dict[str, list[FilingTask]]]:
        """The tasks of a tick by repository. With `may_sketch`, file only what `own_tasks` returns."""
        refused = {place for place, outcome in self.outcomes.items() if outcome.state == "refused"}
        return filing_tasks(
            self._known,
            tick,
            tick.changed,
            refused,
            set(self._led) if may_sketch and not tick.is_partial else None,
        )

    def own_tasks(
        self, tick: Tick, repository: str, tasks: list[FilingTask]
    ) -> Slowly[list[FilingTask]]:
        """The tasks that this node files as the first candidate.

        It files even without a task, because its run closes duplicates. A new first candidate looks at all filed
        issues, because the one before may have died before its updates.
        """
        if repository in self._led or tick.is_partial:
            return tasks
        self._led.add(repository)
        groups = tick.changed | self._known.ledger.groups() | self._missed.pop(repository, set())
        every = yield from self.tasks(tick._replace(changed=groups), may_sketch=True)
        return every.get(repository, [])

    def leave(self, repository: str, tasks: list[FilingTask], reason: Reason) -> list[Outcome]:
        """This node does not file for the repository now."""
        self._led.discard(repository)
        if reason in STOP:  # their counts may leave the lookback before the node goes on
            self._missed[repository].update(task.group for task in tasks if task.number)
        if reason in TO_ANOTHER:
            self._left.setdefault(repository, []).extend(
                task.bundle.key for task in tasks if not task.number
            )
        return [
            task.outcome("filed" if task.number else "waiting", reason, task.number) for task in tasks
        ]

    def left(self) -> list[str]:
        """The repositories in which something is still due that was left to another node."""
        facts = self._known.shared
        return [
            repository
            for repository, keys in self._left.items()
            if any(is_open(facts.fact(key)) for key in keys)
        ]

    def end(self, tick: Tick, outcomes: Iterable[Outcome]) -> Slowly[None]:
        """Remember the last outcome of each group that is due or filed.

        Errors beyond this run's share wait for what has stopped the run or held back its errors, else for the cap.
        A refusal stays, so that the refused error goes last at the next run.
        """
        latest = {(outcome.repository, outcome.group): outcome for outcome in outcomes}
        self._changed |= unsettled(latest.values())
        self.outcomes.update(latest)
        last = {outcome.repository: outcome.reason for outcome in latest.values()}
        reasons = {(each.repository, each.reason) for each in latest.values() if not each.number}
        verdicts = yield from pending(self._known, tick.policy)
        self.due = {(key.repository, key.group) for key, verdict in verdicts if verdict.state == "due"}
        for repository, group in sorted(() if tick.is_partial else self.due - latest.keys()):
            old = self.outcomes.get((repository, group))
            if old is None or old.state != "refused":
                reason = last.get(repository)
                if reason is None or reason not in STOP | TO_ANOTHER:
                    causes = (
                        each for each in (*LIMITS, Reason.REJECTED) if (repository, each) in reasons
                    )
                    reason = next(causes, LIMITS[0])
                self.outcomes[repository, group] = Outcome(group, repository, "waiting", reason)
        kept = {key.group for key, _ in self._known.shared.facts()}
        self.outcomes = {
            place: outcome for place, outcome in self.outcomes.items() if outcome.group in kept
        }

    def _rules(self, tick: Tick) -> object:
        """Everything besides counts that makes errors due."""
        shared = self._known.shared
        decisions = [
            list(shared.decisions(kind)) for kind in (*DECIDING, kinds.RULE.name, kinds.RETITLED.name)
        ]
        return tick.policy, decisions


def is_open(fact: Fact | None) -> bool:
    """Whether the error still waits for its issue."""
    return fact is None or fact.state is not IssueState.FILED


def next_run(outcomes: Iterable[Outcome], now: float, interval: float) -> float:
    """When to run again (Unix seconds): at the next aligned tick, or earlier if an outcome asks for it."""
    at = (now // interval + 1) * interval
    for outcome in outcomes:
        if outcome.again:
            at = min(at, now + max(outcome.again, SOONEST))
    return at


def unsettled(outcomes: Iterable[Outcome]) -> set[str]:
    """The groups that a later run must look at again, even without new counts."""
    return {outcome.group for outcome in outcomes if outcome.again or outcome.state == "waiting"}


def canonical_names(shared: SharedState, groups: Iterable[str]) -> Slowly[list[str]]:
    """The canonical names of these groups, in order."""
    names = set[str]()
    for group in list(groups):
        yield
        names.add(canonical(shared, group))
    return sorted(names)


def _with_outages(shared: SharedState, groups: Iterable[str]) -> Slowly[list[str]]:
    """The canonical names of these groups and of the outages that cover them, in order."""
    names = set((yield from canonical_names(shared, groups)))
    for group in list(names):
        yield
        names.add(outage_of(shared, group) or group)
    return sorted(names)


# Becoming due


def newly_due(
    known: Knowledge,
    groups: Iterable[str],
    policy: Policy,
    now: float,
    on_held: Callable[[str], None] = lambda _: None,
    overdue: Overdue | None = None,
) -> Slowly[list[tuple[FactKey, Fact]]]:
    """Those of these groups that are due and not yet pending, with the fact that makes them pending.

    A repository in which `WAITING` groups wait takes as many again from users who have fewer than another user.
    It always takes a tenth of that from each user. A group without room is judged again when it occurs again.
    """
    names = yield from _with_outages(known.shared, groups)
    may_fill = len(names) + sum(is_open(fact) for _, fact in known.shared.facts()) >= WAITING
    queue = (yield from _find_queue(known, policy)) if may_fill else []
    waiting = Counter(key.repository for key in queue)
    backlogs: dict[str, Counter[int]] = {}  # of full repositories: how many groups wait, by user
    out = list[tuple[FactKey, Fact]]()
    for group in names:
        yield
        for verdict in (yield from judge(group, known, policy)):
            if verdict.reason is Reason.HELD:
                on_held(group)
            repository, is_due = verdict.repository, verdict.state == "due"
            if overdue and repository and verdict.reason is Reason.BELOW_THRESHOLD:
                is_due = yield from overdue.has_reached_threshold(group, repository, policy)
            if not is_due or verdict.since is not None:
                continue
            if waiting[repository] >= WAITING:
                if repository not in backlogs:
                    backlogs[repository] = yield from _count_by_user(known, policy, repository, queue)
                users = yield from _users_of(known, policy, group, repository)
                backlog = backlogs[repository]
                largest = max(backlog.values(), default=0) if waiting[repository] < 2 * WAITING else 0
                most = max(min(largest, WAITING), WAITING // 10)
                if users and all(backlog[user] >= most for user in users):
                    continue
                backlog.update(users)
            waiting[repository] += 1
            out.append((_key(group, verdict, known.shared), Fact(IssueState.PENDING, now)))
    return out


def end_mutes(known: Knowledge, policy: Policy) -> Slowly[list[Decision]]:
    """Withdraw the mutes whose condition is met. Otherwise they would return when the counts expire.

    A withdrawal keeps version and origin. So it outranks only that mute, and never a later order of an operator.
    """
    shared, ended = known.shared, list[Decision]()
    for mute in list(shared.decisions(kinds.MUTE.name)):
        yield
        if (
            mute.value
            and mute.value["until"] != "forever"
            and mute.subject == canonical(shared, mute.subject)
        ):
            verdicts = yield from judge(mute.subject, known, policy)
            if any(verdict.state not in ("muted", "refused") for verdict in verdicts):
                ended.append(replace(mute, value=None))
    return ended


def _find_queue(known: Knowledge, policy: Policy) -> Slowly[list[FactKey]]:
    """The groups that take a place in the queue. A muted or forgotten group keeps its fact, but not its place."""
    due = {key.group for key, verdict in (yield from pending(known, policy)) if verdict.state == "due"}
    shared = known.shared
    return [key for key, fact in shared.facts() if is_open(fact) and canonical(shared, key.group) in due]


def _count_by_user(
    known: Knowledge, policy: Policy, repository: str, keys: Iterable[FactKey]
) -> Slowly[Counter[int]]:
    """How many of these groups each user has in a repository."""
    counts = Counter[int]()
    for key in keys:
        if key.repository == repository:
            yield
            counts.update((yield from _users_of(known, policy, key.group, repository)))
    return counts


def _users_of(known: Knowledge, policy: Policy, group: str, repository: str) -> Slowly[frozenset[int]]:
    """Earlier users count, too. Otherwise a user with two ids could hand a backlog over to the other one."""
    yield
    brief = known.ledger.brief(signatures_of(group, known), policy.routed_to(repository), ever=True)
    return brief.users if brief else frozenset()


def pending(known: Knowledge, policy: Policy) -> Slowly[list[tuple[FactKey, Verdict]]]:
    """Every group that is pending in the shared state, with the present verdict.

    A group that was joined with another waits under the canonical name.
    """
    out = list[tuple[FactKey, Verdict]]()
    for group in (yield from canonical_names(known.shared, known.shared.waiting())):
        yield
        for verdict in (yield from judge(group, known, policy)):
            if verdict.since is not None and verdict.state != "filed":
                out.append((_key(group, verdict, known.shared), verdict))
    return out


def _key(group: str, verdict: Verdict, shared: SharedState) -> FactKey:
    return FactKey(verdict.repository, group, generation_of(shared, group, verdict.repository))


# The order of filing

_Rank = tuple[int, bool, int, float, str]


class Waiting(NamedTuple):
    """A group that is due in one repository."""

    mildness: int  # the severity, negated
    since: float  # Unix seconds
    group: str
    users: frozenset[int]  # that reported it
    services: frozenset[str] = frozenset()
    is_log_line: bool = False
    affected: int = 0  # users of the program

    @property
    def rank(self) -> _Rank:
        """In ascending order: the worst first, log lines last, then the most affected users, then the longest wait."""
        return self.mildness, self.is_log_line, -self.affected, self.since, self.group


def waiting(group: str, verdict: Verdict, total: Brief | Total | None, known: Knowledge) -> Waiting:
    if total is None:
        return Waiting(0, verdict.since or 0.0, group, frozenset())
    signatures = signatures_of(group, known)
    summaries = filter(None, map(known.history.summary, signatures))
    return Waiting(
        mildness=-total.severity,
        since=verdict.since or 0.0,
        group=group,
        users=total.users,
        services=frozenset(total.services),
        is_log_line=bool(signatures) and not total.ended and all(map(_is_log_line, summaries)),
        affected=estimate(known.history.find_affected(signatures)),
    )


def _is_log_line(summary: ErrorSummary) -> bool:
    """The library marks its log lines. Any other plain message has no place in the code, and the type `Error`."""
    if summary.related_key:
        return summary.related_key.startswith(LOG_KEY_PREFIX)
    return all(title.startswith("Error: ") for title in summary.titles)


def filing_tasks(
    known: Knowledge,
    tick: Tick,
    changed: Iterable[str],
    refused: Container[Place] = (),
    led: Container[str] | None = None,
) -> Slowly[dict[str, list[FilingTask]]]:
    """By repository: the filed groups among `changed`, then the most urgent due ones.

    Errors that GitHub `refused` at the last run go last, or else a few of them could hold up all others. A repository
    with issues of ours has an entry even without tasks, because its run closes duplicates. If `led` is given, all
    other repositories get only sketches.
    """

    def collect(group: str, repository: str, since: float) -> Slowly[Bundle | None]:
        if led is not None and repository not in led:
            return (yield from sketch(group, repository, since, known, tick.policy))
        made = yield from bundle(group, repository, since, known, tick.policy)
        return made and (yield from with_held_errors(made, known, tick.policy))

    tasks: dict[str, list[FilingTask]] = {}
    for key, fact in known.shared.facts():
        if fact.state is not IssueState.PENDING and not tick.is_partial:
            tasks.setdefault(key.repository, [])
    # The issue of a fault lists the held errors, which change without a further occurrence of the fault.
    faults = set[str]() if tick.is_partial else known.ledger.groups_with(known.ledger.faults)
    groups = dict.fromkeys((yield from _with_outages(known.shared, faults.union(changed))))
    for group in groups:
        yield
        for verdict in (yield from judge(group, known, tick.policy)):
            if not _needs_update(group, verdict, known.shared):
                continue
            repository = verdict.repository
            made = yield from collect(group, repository, tick.now)
            number = filed_number(
                group, repository, known.shared
            )  # 0 if it was split or refiled meanwhile
            if made and number and _may_change_issue(made):
                task = FilingTask(made, tick.now, tick.nonce(), number)
                tasks.setdefault(repository, []).append(task)
    due: dict[str, list[Waiting]] = {}
    for key, verdict in (yield from pending(known, tick.policy)):
        yield
        if tick.is_partial and key.group not in groups:
            continue
        total = yield from known_brief(key.group, known, tick.policy.routed_to(key.repository))
        if verdict.state == "due" and total:
            due.setdefault(key.repository, []).append(waiting(key.group, verdict, total, known))
    for repository, some in sorted(due.items()):
        last = {each.group for each in some if (repository, each.group) in refused}
        for each in in_turns(some, last)[: tick.most]:
            yield
            since = each.since or tick.now
            if made := (yield from collect(each.group, repository, since)):
                task = FilingTask(made, tick.now, tick.nonce())
                tasks.setdefault(repository, []).append(task)
    return tasks


def _needs_update(group: str, verdict: Verdict, shared: SharedState) -> bool:
    if verdict.state == "muted":
        return find_kind(shared, group).closes_despite_mute
    return verdict.state == "filed"


def _may_change_issue(made: Bundle) -> bool:
    """If rules exclude all occurrences, the issue of a workflow or job still closes."""
    return not made.is_excluded or kind_of(made).is_over


def in_turns(due: Iterable[Waiting], last: Container[str] = ()) -> list[Waiting]:
    """The order of filing: the most urgent error of each user, then the second of each, and so on.

    An error that several users reported has the best of its places. So nobody waits for the backlog of another user.
    The services of one user take turns in the same way, after that user's critical errors.
    `last`: groups that come after all others.
    """
    turns = Counter[int]()
    places: list[tuple[bool, int, _Rank, Waiting]] = []
    for each in _in_turns_of_services(due, last):
        turn = min((turns[user] for user in each.users), default=0)
        places.append((each.group in last, turn, each.rank, each))
        turns.update(each.users)
    return [each for *_, each in sorted(places)]


def _in_turns_of_services(due: Iterable[Waiting], last: Container[str]) -> list[Waiting]:
    turns = Counter[tuple[int, str]]()
    places: list[tuple[bool, bool, int, _Rank, Waiting]] = []
    for each in sorted(due, key=lambda each: (each.group in last, each.rank)):
        sources = [(user, service) for user in each.users for service in each.services or [""]]
        turn = min((turns[source] for source in sources), default=0)
        places.append((each.group in last, -each.mildness < CRITICAL, turn, each.rank, each))
        turns.update(sources)
    return [each for *_, each in sorted(places)]
