"""The title of an error in a notification. It has the words of the issue's title if this node has a sample."""

from aggregator.base.text import one_line, truncate
from aggregator.counts.summary import FAULT_KEY
from aggregator.counts.tally import Total
from aggregator.issues.kinds.choice import find_kind
from aggregator.knowledge.totals import Knowledge, read_stored_sample
from aggregator.publishing.titles import publish_title
from aggregator.redact import redact_public, redact_strictly

TEXT_BYTES = 300


def redact_title(title: str, total: Total) -> str:
    """Strict redaction would take the generated name of a faulty cloud machine for a secret."""
    redact = redact_public if total.related_key == FAULT_KEY else redact_strictly
    return truncate(one_line(redact(title)), TEXT_BYTES)


def write_public_title(title: str, group: str, total: Total, known: Knowledge) -> str:
    """A node has worded the title of a fault, a CI failure or a missed run, so that title stays whole."""
    if total.related_key != FAULT_KEY and not find_kind(known.shared, group).has_phases:
        title = publish_title(title, read_stored_sample(total, known))
    return redact_title(title, total)
