"""Adds the failing line and its last changes to the comment on an error that has returned after a fix.

The comment on the fault of a machine gets the new evidence instead.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from aggregator.counts.release_names import counted_release, read_release
from aggregator.counts.tally import Total
from aggregator.github.calls import ReadSample, Steps, ask
from aggregator.issues.code.lookup import find_provenance
from aggregator.issues.faults.fault_text import describe_new_evidence, is_about_fault
from aggregator.issues.kinds.interface import IssuePlan
from aggregator.issues.kinds.view import WorkView
from aggregator.issues.life.recurrence import is_regression, spans_of
from aggregator.issues.text.provenance_text import describe_changes, link_line
from aggregator.knowledge.deploys.releases import Span, count_since, is_after
from aggregator.records.record import ErrorRecord
from aggregator.state.closing import Closing
from aggregator.state.provenance import Provenance

_SAMPLES = 3  # The node tries this many of the samples that the counts name.


def explain_return(work: WorkView, plan: IssuePlan, closing: Closing) -> Steps[IssuePlan]:
    """The plan of a reopening, with these facts in its comment. Only a release that should have the fix counts."""
    if plan.remark and is_about_fault(work.task.bundle):
        evidence = yield from _describe_evidence_after(closing, work)
        return plan._replace(
            remark=plan.remark._replace(text=f"{plan.remark.text}\n\n{evidence}".rstrip())
        )
    if plan.remark is None or not is_regression(work, closing):
        return plan
    task, spans = work.task, spans_of(work, closing.at)
    since = set(count_since(spans, closing, work.listed.filed.window).releases)
    new = since - {name for _, name in closing.releases} or since
    sample = yield from _read_sample(task.bundle.total, spans, new, closing)
    if sample is None:
        return plan
    releases = _choose_comparison(
        work, counted_release(sample.release), new - set(closing.counted or ())
    )
    settings = replace(work.settings, code_owners=False)  # The issue keeps its assignees.
    found = yield from find_provenance(task.repository, sample, settings, releases)
    if found == Provenance():
        return plan
    url = settings.url_of(task.repository)
    source = link_line(found, url)
    parts = plan.remark.text, source and f"Source: {source}.", describe_changes(found, url)
    return plan._replace(
        remark=plan.remark._replace(text="\n\n".join(filter(None, parts))), provenance=found
    )


def _read_sample(
    total: Total, spans: Sequence[Span], releases: set[str], closing: Closing
) -> Steps[ErrorRecord | None]:
    """A sample of one of these releases. A sample from before the fix would show lines that have changed since."""
    later = [
        span
        for span in spans
        if is_after(span.counts.last, closing.at) and not releases.isdisjoint(span.releases)
    ]
    for request in _list_requests(total, later):
        sample = yield from ask(request)
        if sample and counted_release(sample.release) in releases:
            return sample
    return None


def _describe_evidence_after(closing: Closing, work: WorkView) -> Steps[str]:
    for request in _list_requests(work.task.bundle.total, spans_of(work, closing.at)):
        sample = yield from ask(request)
        if sample and sample.seconds(0.0) > closing.at:
            return describe_new_evidence(sample)
    return ""


def _list_requests(total: Total, spans: Sequence[Span]) -> list[ReadSample]:
    """Return the requests for the newest samples of these spans."""
    latest_first = sorted(spans, key=lambda span: -span.counts.last)
    names = [name for span in latest_first for name in reversed(span.counts.samples)]
    # Without any id, the node looks for its newest sample.
    newest = replace(total, samples=(), preferred=())
    named = [replace(newest, samples=(name,), sources=frozenset()) for name in dict.fromkeys(names)]
    return [ReadSample(each) for each in [newest, *named[:_SAMPLES]]]


def _choose_comparison(work: WorkView, release: str, returned: set[str]) -> tuple[str, str]:
    """The baseline, and the release that brought the error back. `returned` has the releases that failed anew.

    If 1.2 and 1.3 both fail before the issue reopens, the sample may be from 1.3, but the cause is a change in 1.2.
    """
    remaining = {read_release(name).key: name for name in returned}
    while True:
        baseline = work.listed.filed.baseline(work.task.group, release)
        earlier = remaining.pop(read_release(baseline).key, "")
        if not earlier:
            return baseline, release
        release = earlier
