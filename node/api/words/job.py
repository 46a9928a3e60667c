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
    source: OccurrenceRow | None = None  # The job belongs to this occurrence, and not to the record.
    note: str = ""


def choose_job(detail: Detail, record: ErrorRecord | None) -> ShownJob:
    """`record` is the occurrence whose stack trace is shown. For a whole error, it is usually not the newest one."""
    own = list_job(record, detail.personal) if record else []
    context = list_other_context(record) if record else {}
    newest = detail.occurrences.newest
    if newest and newest.job:
        differing = {name: text for name, text in own if (name, text) not in newest.job}
        return ShownJob("Job of the newest occurrence", newest.job, differing | context, newest.row)
    note = newest.absence if newest and (own or not record) else ""
    title = "Job of an example" if own and not detail.opened else "Job"
    return ShownJob(title, own, context, note=note)
