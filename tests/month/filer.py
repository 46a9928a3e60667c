"""A `Desk` that watches the workflows. It commits in the order that `Watch` asks for."""

import msgspec

from aggregator.base import limits
from aggregator.base.steps import finish
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.runs import Scope
from aggregator.ci.watching.watch import Watch
from aggregator.github.calls import ReadSample
from aggregator.records.sample import redact_in_steps
from aggregator.signature import sign
from aggregator.state import is_valid_decision, is_well_formed, kinds
from aggregator.state.ci import service_of
from tests.unit.desk import Desk


def new_analyzer(since: str) -> Analyzer:
    return Analyzer(since=since)


class Filer(Desk):
    def __init__(self, github, node="alice", known=None, **changes) -> None:
        super().__init__(github, node, known, **changes)
        self.policy = msgspec.structs.replace(
            self.policy, ci={service_of(github.repository): github.repository}
        )
        self.scope = Scope()
        self.watch = Watch(github.repository, self.known.shared, new_analyzer)
        self.latest = {}  # record by group; `samples` has only the first, as a store may
        self.largest = 0  # bytes of a decision
        self.has_news = True  # a node would file now
        self._counted = set()
        for group in self.watch.tracker.errors:
            self.known.shared.mark_changed(group)

    def successor(self) -> Filer:
        """Another node, which knows only what the fleet shares."""
        other = Filer(self.github, "bob" if self.node == "alice" else "alice", self.known)
        other.samples, other.largest = self.samples, self.largest
        other.settings = msgspec.structs.replace(self.settings, node=other.node)
        return other

    def poll(self, *, saves_cursor: bool = True) -> None:
        watch = self.watch
        self.perform(watch.poll(self.scope))
        last = {each.group: each.record for each in watch.found}  # as earlier releases choose
        self.latest |= watch.newest_records() if hasattr(watch, "newest_records") else last
        for change in list(watch.urgent_changes()):
            self.rule(*change)
        while watch.found:
            self._count(watch.found.pop(0))
        for change in list(watch.changes()) if saves_cursor else ():
            self.rule(*change)

    def perform(self, steps):
        """Run a procedure, and return its result."""
        return finish(self._drive(steps))

    def rule(self, kind, subject, value) -> None:
        decision = self.known.shared.decide(kind, subject, value, "p" * 53)  # as long as a peer's id
        assert is_well_formed(decision), decision
        assert is_valid_decision(decision), decision
        self.largest = max(self.largest, len(msgspec.msgpack.encode(decision)))
        self.has_news |= kind not in (kinds.CI_CURSOR.name, kinds.CI_WORKFLOW.name)
        super().rule(kind, subject, value)

    def _count(self, found) -> None:
        record, signed = found.record, sign(found.record)
        if found.key in self._counted:
            return
        self._counted.add(found.key)
        if signed.name not in self.samples:
            self.samples[signed.name] = finish(redact_in_steps(record, {}))
        self.see(
            count=1,
            signature=signed.name,
            group=signed.group,
            title=signed.title,
            related_key=signed.related_key,
            severity=limits.SEVERITIES.index(record.severity),
            service=record.service,
            samples=(signed.name,),
        )

    def _local(self, call):
        if isinstance(call, ReadSample) and call.group in self.latest:
            return finish(redact_in_steps(self.latest[call.group], {}))
        return super()._local(call)
