"""The first line of an issue whose error has stopped, and the comment that closes the issue."""

import re
from collections.abc import Mapping

from aggregator.base.text import long_date, plural
from aggregator.issues.text.issue_status import IssueStatus, hide_status, replace_status
from aggregator.issues.text.newer_note import keep_newer_note
from aggregator.issues.text.status_text import enumerated

# The machines, services and releases in a first line, whether it is busy or quiet.
_PLACES = re.compile(
    r"\d times?\b[^\n]{0,60}? (on [^\n]{1,2000}?)(?:, (?:since|at|last on) \d|\. \*\*This |\. \Z)"
)


def with_quiet_line(body: str, status: IssueStatus, *, is_closed: bool = False) -> str:
    """`body` with the first line for this status. The places come from the old line, because counts expire."""
    old = body.partition("<!-- error-aggregator-status ")[0].rpartition("\n")[2].rpartition("-->")[2]
    first, last = long_date(status.first), long_date(status.last)
    places = f" {found[1]}" if (found := _PLACES.search(old)) else ""
    since = "" if first == last else f"{',' if places else ''} since {first}"
    line = (
        f"**Last seen on {last}.** It occurred at least {plural(status.count, 'time')}{places}{since}."
    )
    if status.closes and not is_closed:
        line += (
            f" **This issue will close on {long_date(status.closes)}**, seven days after this notice, "
            "unless the error occurs again or somebody comments or adds a label."
        )
    return keep_newer_note(body, replace_status(body, f"{line} {hide_status(status)}"))


def describe_quiet_closing(last: float, stopped: Mapping[str, int] | None = None) -> str:
    """`stopped` has the error's services that no longer run, with the times at which they last ran."""
    text = (
        f"This error has not occurred since {long_date(last)}, so the issue is closed as stale. "
        "It reopens if the error occurs again in any release."
    )
    if not stopped:
        return text
    names = enumerated(sorted(stopped))
    fact = f"service {names} no longer runs" if len(stopped) == 1 else f"services {names} no longer run"
    return (
        f"{text}\n\nThe {fact}, so the bug may still exist. "
        f"The last run that the fleet saw was on {long_date(max(stopped.values()))}."
    )
