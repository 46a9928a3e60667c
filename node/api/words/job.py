"""The job with which the command line and the web page begin an occurrence."""

from typing import Any, NamedTuple

from aggregator.occurrences.job import Row, list_job, list_other_context
from aggregator.records.record import ErrorRecord
from node.api.schemas.errors import Detail
from node.api.schemas.occurrences import OccurrenceRow


class ShownJob(NamedTuple):
    title: str
    rows: list[Row]  # If there are none and `note` is empty, the section is left out.
    context: dict[str, Any]  # the rest of the record's context, which follows its stack trace
    source: OccurrenceRow | None = None  # For a whole error, the job belongs to this occurrence.
    note: str = ""
    is_of_record: bool = True  # The stack trace and the log that follow belong to this job.


def choose_job(detail: Detail, record: ErrorRecord | None) -> ShownJob:
    """`record` is the occurrence whose stack trace is shown. It is not the newest one if their releases differ."""
    own = list_job(record, detail.personal) if record else []
    context = list_other_context(record) if record else {}
    newest = detail.occurrences.newest
    if newest and newest.job:
        differing = {name: text for name, text in own if (name, text) not in newest.job}
        title = "Job of the newest occurrence"
        return ShownJob(title, newest.job, differing | context, newest.row, is_of_record=not differing)
    note = newest.absence if newest and (own or not record) else ""
    title = "Job of an example" if own and not detail.opened else "Job"
    return ShownJob(title, own, context, note=note)
