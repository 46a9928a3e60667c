"""The visible words of an issue's status line: how often the error occurred, where, and since when."""

import heapq
from collections.abc import Callable, Collection, Mapping
from functools import partial

from aggregator.base.text import count_machines, dated_time, how_often, join_with_and, plural, word
from aggregator.base.times import DAY
from aggregator.counts.affected import estimate, users
from aggregator.counts.tally import Total
from aggregator.issues.bundles import Bundle
from aggregator.issues.text.issue_status import NAMES, IssueStatus, hide_status
from aggregator.issues.text.release_text import NAME_CHARS, describe_release
from aggregator.knowledge.deploys.releases import UNNAMED, Recurrence
from aggregator.redact import redact_public


def status_line(bundle: Bundle, status: IssueStatus, repository_url: str = "") -> str:
    """The whole line, without a line break. With `repository_url`, a release that is a commit gets a link."""
    return f"{summary(bundle, status, repository_url)} {hide_status(status)}"


def summary(bundle: Bundle, status: IssueStatus, repository_url: str = "") -> str:
    """`**104 times in 24 h**, 12 users, on gpu1, checkout 1.2 in staging, last on 3 Oct 2026 06:10 UTC`.

    Names in it are inert.
    """
    total, now = bundle.total, status.updated
    often = how_often(status.count, total.at_least)
    # Old counts expire by whole days, and only while a node runs. So the total may be older than the lookback.
    if now - total.last < bundle.lookback and now - total.first < bundle.lookback + DAY:
        hours = bundle.lookback / 3600
        often += f" in {hours:.3g} h" if hours < 48 else f" in {hours / 24:.3g} days"
    where = enumerated(count_machines(bundle.machines), bundle.further_machines)
    where = where or plural(bundle.further_machines or len(total.nodes), "machine")
    hit = f", {users(estimate(total.affected, total.count))}," if total.affected else ""
    parts = [f"**{often}**{hit} on {where}", _programs(total, repository_url)]
    since, last = dated_time(status.first), dated_time(status.last)
    parts.append(f"since {since}, last on {last} UTC" if since != last else f"last on {last} UTC")
    return ", ".join(part for part in parts if part)


def recurrence(since: Recurrence, last: float, now: float, repository_url: str = "") -> str:
    """`**12 times** in release 1.3, last on 3 Oct 2026 06:10 UTC`."""
    del now  # Every time has its date.
    text = f"{'' if since.is_exact else 'at least '}**{plural(max(since.releases.total(), 1), 'time')}**"
    if named := {name: count for name, count in since.releases.items() if name != UNNAMED}:
        text += f" in release{'s' if len(named) > 1 else ''} {_list_releases(named, repository_url)}"
        text += " and without a release" if UNNAMED in since.releases else ""
    return f"{text}, last on {dated_time(last)} UTC"


def _programs(total: Total, repository_url: str) -> str:
    """`checkout 1.2 in production and staging`."""
    services, releases = total.services, total.releases
    names, versions = _most_frequent(services), _list_releases(releases, repository_url)
    between = " " if len(services) == 1 == len(releases) else ", release " if names and versions else ""
    places = _most_frequent(total.environments)
    return f"{names}{between}{versions}{' in ' if places else ''}{places}".strip()


def _describe_name(name: str) -> str:
    return word(redact_public(name)[:NAME_CHARS])


def enumerated(
    names: Collection[str], unnamed: int = 0, describe: Callable[[str], str] = _describe_name
) -> str:
    """`a`, `a and b`, `a, b, c and 4 more`; each name inert and short."""
    shown = [describe(name) for name in list(names)[:NAMES]]
    if shown and (more := len(names) - len(shown) + unnamed):
        shown.append(f"{more:,} more")
    return join_with_and(shown)


def _most_frequent(counts: Mapping[str, int], describe: Callable[[str], str] = _describe_name) -> str:
    """`enumerated`, the most frequent names first. There may be too many to sort them all."""
    first = heapq.nsmallest(NAMES, counts, key=lambda name: (-counts[name], name))
    return enumerated(dict.fromkeys(first) | dict(counts), describe=describe)


def _list_releases(counts: Mapping[str, int], repository_url: str) -> str:
    return _most_frequent(counts, partial(describe_release, repository_url=repository_url))
