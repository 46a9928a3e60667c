"""A service whose releases start, stop and fail, while a filer keeps its issues up to date."""

from aggregator.github.calls import EditIssue
from aggregator.releases.local_runs import update_reports
from aggregator.releases.witnesses import with_report
from aggregator.state import kinds
from aggregator.state.runs import Program, ServiceRuns
from tests.unit.desk import WINDOW, Desk, github

MINUTE, HOUR, DAY = 60, 3_600, 86_400


class Shop:
    """One machine in each environment, whose programs reach the fleet by the real rules."""

    def __init__(self):
        self.desk, self.programs, self.reports, self.edits = Desk(github()), {}, [], 0
        self.start("2.4")
        self.wait(HOUR)

    @property
    def now(self):
        return int(self.desk.world.now)

    @property
    def body(self):
        return self.desk.github.stored("acme/app", 1).issue.body

    def start(self, release, environment="production", service="shop"):
        self.programs[release, environment] = Program(
            service, environment, release, self.now, self.now, True
        )
        self.desk.known.ledger.unsaved_releases.note(service, release, self.now, self.now)
        self.wait(5)

    def stop(self, release, environment="production"):
        self.programs[release, environment] = self.programs[release, environment]._replace(
            is_running=False
        )
        self.wait(5)

    def fail(self, release, **changes):
        self.desk.see(**{"release": release, "service": "shop", **changes})

    def run_briefly(self, release, environment="production", fails=False):
        self.start(release, environment)
        if fails:
            self.fail(release)
        self.wait(MINUTE)
        self.stop(release, environment)

    def wait(self, seconds):
        end = self.now + seconds
        while self.now < end:
            window = self.now // WINDOW
            self.desk.world.now += min(end - self.now, 5 * MINUTE)
            self._report()
            if self.now // WINDOW > window:
                self.desk.tick(self._count_edit)

    def skip(self, seconds):
        """Like `wait`, but with only one report and one run, at the end."""
        self.desk.world.now += seconds
        self._report()
        self.desk.github.calls.clear()
        self.desk.tick(self._count_edit)

    def _count_edit(self, event):
        self.edits += event.after and isinstance(event.call, EditIssue)

    def _report(self):
        for key, each in self.programs.items():
            self.programs[key] = each._replace(last_seen=self.now) if each.is_running else each
        self.reports = update_reports(self.reports, list(self.programs.values()))
        for report in self.reports:
            service, environment, _ = report.names
            place = environment if service == "shop" else f"{service}-{environment}"
            runs = self.desk.known.shared.read(kinds.RUNS, place) or ServiceRuns(service, environment)
            if report.last_seen > self.now - HOUR:
                changed = with_report(runs, report, "machine", self.now)
                self.desk.rule(*kinds.RUNS.change(place, value=changed))
