# pyright: reportPrivateUsage=false
"""Functions and methods of earlier releases, on top of today's code. `names` serves them at their released paths."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from aggregator.counts.catalog import Catalog
from aggregator.counts.day import Row, as_row
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import PageKey
from aggregator.counts.summaries import discard as discard
from aggregator.counts.tally import ServiceFilter, Tally, Total
from aggregator.counts.trend import Part, measure_rise, parts_of
from aggregator.github import Failure, RemoveLabel, Steps, ask
from aggregator.issues.code.files import find_own_frames
from aggregator.issues.code.lookup import find_provenance
from aggregator.issues.knowledge import Knowledge
from aggregator.issues.task import FilingSettings
from aggregator.issues.text import content
from aggregator.issues.text.provenance_text import link_line
from aggregator.issues.text.source import ReadTree
from aggregator.pulls.calls import HIDDEN, MarkReady, Pull, ReadChecks
from aggregator.pulls.following import follow
from aggregator.pulls.following.follow import Followed, OpenPull
from aggregator.pulls.following.readiness import judge_checks
from aggregator.pulls.following.standing import UNKNOWN
from aggregator.pulls.proposing.propose import MANUAL
from aggregator.records.dependency_logs import outline_dependency_logs
from aggregator.records.record import ErrorRecord, Frame
from aggregator.steps import finish
from aggregator.times import is_bare_number, read_duration

# Records


def outline_library_log(line: str) -> str:
    return "".join(outline_dependency_logs(ErrorRecord(message="", logs=[line])).logs)


# Counts


def catalog_parts(self: Catalog, signature: str) -> list[Part]:
    return parts_of(signature, self._ledger, self._history, machines=True)


def history_services(self: History, signatures: Iterable[str]) -> set[str]:
    names = list(signatures)
    of_days = {service for name in names for service, _ in self.sources(name)}
    return of_days | self._ledger.services(names, aged=True)


def history_days_of(self: History, signature: str) -> list[Row]:
    days = list(self.rows(signature, machines=True))
    return [as_row(day, self._ledger.cache.peers(day.machines)) for day in days]


def ledger_all_tallies(self: Ledger, signature: str) -> list[tuple[tuple[PageKey, str, int], Tally]]:
    tallies = [*self.tallies(signature, aged=True), *self.tallies(signature)]
    return [((key, tally.service, tally.user), tally) for key, tally in tallies]


def ledger_environments(self: Ledger, signature: str) -> set[str]:
    return {name for _, tally in self.tallies(signature) for name in tally.environments}


def ledger_aged_groups(self: Ledger) -> set[str]:
    return {group for group in self.all_groups() if ledger_aged_signatures_of(self, group)}


def ledger_aged_signatures_of(self: Ledger, group: str) -> set[str]:
    return {name for name in self.all_signatures_of(group) if self.windows_of(name, aged=True)}


def rise_of(
    counts: Sequence[Mapping[int, int] | Part] = (), now: float = 0.0, *, parts: Sequence[Part] = ()
) -> float:
    """0.2.0 passes parts, and 0.3.0 passes counts."""
    given = counts or parts
    return measure_rise(
        [{int(each.at): each.counted.count} if isinstance(each, Part) else each for each in given], now
    )


# Issues


def read_seconds(text: str) -> float:
    text = text.lower().removeprefix("--").removeprefix("for")
    return 0.0 if is_bare_number(text) else read_duration(text) or 0.0


def is_after(moment: int, page: PageKey, tally: Tally) -> bool:
    return max(page.window, int(tally.first)) > moment


def machines_of(*arguments: Any, **named: Any) -> Any:
    """0.2.0 passes four arguments and gets names. 0.3.0 passes fewer, and gets steps."""
    function = _name_machines if len(arguments) + len(named) == 4 else content.machines_of
    return function(*arguments, **named)


def _name_machines(
    total: Total, signatures: tuple[str, ...], known: Knowledge, counts: ServiceFilter
) -> tuple[str, ...]:
    """A total now knows its signatures."""
    return finish(content.machines_of(total, known, counts))[0]


# Pull requests


def read_verdict(repository: str, sha: str) -> Steps[tuple[str, str]]:
    results = yield from ask(ReadChecks(repository, sha))
    visible = [each for each in results if not each.startswith(HIDDEN)]
    hidden = [each.removeprefix(HIDDEN) for each in results if each.startswith(HIDDEN)]
    return judge_checks(visible), follow.describe_hidden(hidden)


def follow_checks(
    this: OpenPull, pull: Pull, verdict: str, settings: FilingSettings, now: float
) -> Steps[Followed]:
    """Unlike `follow`, it looks at neither reviews nor conflicts."""
    record = this.record
    if verdict == "green":
        yield from follow.name_gaps(this, settings, ())
        if pull.draft:
            yield from ask(MarkReady(this.repository, pull.number, pull.node_id))
        if record.state == "failed":
            yield from ask(RemoveLabel(this.repository, pull.number, MANUAL))
        return Followed((yield from follow.update(this, state="ready", checks=record.checks or "green")))
    if follow.is_stale(record, pull, UNKNOWN, now) and not record.reopened:
        return Followed((yield from follow.close_stale(this, settings)))
    has_failed = verdict == "red" and pull.head == record.head and record.state != "failed"
    if has_failed and record.attempt >= follow.ATTEMPTS:
        return Followed((yield from follow.give_up(this, settings)))
    return Followed(record, failed=has_failed)


# Links to the source


def find_own_frame(record: ErrorRecord) -> Frame | None:
    return next(iter(find_own_frames(record)), None)


def link_source(repository: str, record: ErrorRecord) -> Steps[str]:
    settings = FilingSettings(node="", login="", marker_key=b"", code_owners=False)
    found = yield from find_provenance(repository, record, settings)
    try:
        tree = (yield from ask(ReadTree(repository, record.release))) if found.path else None
    except Failure:
        return ""
    return link_line(found, tree.url.rpartition("/blob/")[0]) if tree else ""
