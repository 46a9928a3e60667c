"""The words in which the issue of a CI outage differs from that of a failed job (see `text`)."""

from aggregator.base.text import code_span, dated_time, join_with_and, plural, word
from aggregator.state.ci import CiError, CiOutage


def status(error: CiError, outage: CiOutage, now: float) -> str:
    del now  # Every time has its date.
    since, last = dated_time(error.since), dated_time(error.last)
    if error.is_open:
        return (
            f"**Outage** since {since} UTC, last seen at {last} UTC. {_workflows(error, outage)} "
            "It is over after a quiet hour and one green run."
        )
    return f"**Over:** the outage lasted from {since} to {last} UTC. {_workflows(error, outage)}"


def why_reopened(error: CiError, outage: CiOutage) -> str:
    return f"The outage is back. {_workflows(error, outage)}"


def why_closed(error: CiError) -> str:
    green = f"[a later run]({error.site}/actions/runs/{error.green_run})"
    return f"No job has failed for this reason for an hour, and {green} is green."


def _workflows(error: CiError, outage: CiOutage) -> str:
    links = [f"[{word(each.name)}]({error.site}/actions/runs/{each.run})" for each in outage.hits]
    count = f"{'More than ' if outage.has_more else ''}{plural(len(links), 'workflow')}"
    names = join_with_and([*links, "others"] if outage.has_more else links)
    return f"{count} of {code_span(error.repository)} failed: {names}."
