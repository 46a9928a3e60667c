"""Machines that count errors and faults, and one filer on a virtual GitHub."""

from aggregator.base import limits
from aggregator.base.steps import finish
from aggregator.counts.page import Origin
from aggregator.counts.tally import Seen
from aggregator.counts.writer import PageWriter
from aggregator.issues.due.verdict import find_hold, judge
from aggregator.knowledge.totals import Policy
from aggregator.machines.faults import FaultEvidence, make_fault_record
from aggregator.machines.wordings import FaultKind
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from aggregator.signature.cause import find_cause
from tests.unit.desk import WINDOW, Desk, github

MINUTE, HOUR, DAY = 60, 3_600, 86_400
XID = "NVRM: Xid of type '79': GPU has fallen off the bus"


class BrokenFleet:
    """A node is called like its machine. The nodes `gpu-7/a` and `gpu-7/b` share the machine `gpu-7`."""

    def __init__(self):
        self.desk = Desk(github(), closing_grace=0.0)
        self.github, self.known, self.world = self.desk.github, self.desk.known, self.desk.world
        self.desk.policy = Policy(repository=self.github.repository, by_severity={"critical": 1})
        self._writers = {}

    def count(self, node, record, times=1, **changes):
        if node not in self._writers:
            self._writers[node] = PageWriter(Origin(node, f"{len(self._writers):016x}"), WINDOW)
            self.desk.rule("machine", node, node.partition("/")[0])
        signed, now = sign(record), self.world.now
        values = {
            "signature": signed.name,
            "group": signed.group,
            "title": signed.title,
            "related_key": signed.related_key,
            "severity": limits.SEVERITIES.index(record.severity or "medium"),
            "service": record.service,
            "environment": record.environment,
            "release": record.release,
            "cause": finish(find_cause(record)).hash,
            "ended": record.ended,
        }
        seen = Seen(**values | {"count": times, "first": now, "last": now} | changes)
        for page, tallies in self._writers[node].write([seen], now, self.known.ledger.__contains__):
            self.known.ledger.put(page, tallies)
        return seen

    def fail(self, node, message="no devices", times=3, **fields):
        """Count an ordinary error, and return its name."""
        record = ErrorRecord(
            **{"type": "RuntimeError", "message": message, "service": "trainer"} | fields
        )
        return self.count(node, record, times).group

    def break_down(self, node, kind=FaultKind.GPU, service="kernel", environment=""):
        """Count evidence and its fault, as a node does. Return the name of the fault."""
        evidence = self.count(node, ErrorRecord(message=XID, service=service, environment=environment))
        now = self.world.now
        record = make_fault_record(node.partition("/")[0], FaultEvidence(kind, evidence, now, now, {}))
        self.desk.samples[sign(record).name] = record
        return self.count(node, record, samples=(sign(record).name,)).group

    def wait(self, seconds):
        """Let the time pass, with a run of the filer in each window of the first two days."""
        end = self.world.now + seconds
        while self.world.now < end:
            step = WINDOW if end - self.world.now > seconds - 2 * DAY else DAY
            self.world.now = min(self.world.now + step, end)
            self.desk.tick()

    def titles(self):
        """Run the filer, and return the titles of the open issues."""
        self.world.now += 1
        self.desk.settle()
        return sorted(issue.title for issue in self.github.open_issues())

    def issue(self, words):
        (found,) = [each for each in self.github.open_issues() if words in each.title]
        return found

    def close(self, words, reason="completed"):
        self.titles()
        self.github.close(self.issue(words).number, reason)
        self.wait(MINUTE)

    def is_held(self, group):
        return bool(finish(find_hold(group, self.known, self.desk.policy)))

    def reason(self, group):
        return finish(judge(group, self.known, self.desk.policy))[0].reason
