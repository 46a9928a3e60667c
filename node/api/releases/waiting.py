"""The events around a release while `releases check --wait` watched it.

The node remembers nothing about a wait, because it may restart meanwhile. Instead, each request says how long the
command has waited, and which full nodes were reachable at first.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from aggregator.base.steps import Slowly
from aggregator.counts.catalog import Entry, keep
from aggregator.counts.facets import count_facets
from aggregator.counts.trend import parts_of
from aggregator.knowledge.deploys.release_order import Release
from aggregator.knowledge.totals import Knowledge, known_outline
from aggregator.releases.groups import Changes
from aggregator.state import canonical
from aggregator.state.lookups import rules_of
from node.api.schemas.releases import ErrorElsewhere
from node.api.services import Services

NODES = 32  # The peer ids of this many nodes fit into a request.
LISTED = 20  # A verdict lists this many errors of other services and releases.
PREPARATION = 600  # A deploy may migrate its database this many seconds before the wait begins.

_CUT_OFF = (
    "This node lost contact with all other full nodes during the wait, so errors of the release may be missing. "
    "Run `aggregator machines` to see which nodes are offline."
)


def list_reachable_nodes(services: Services) -> list[str]:
    """The peer ids of other full nodes. A connection can stay open after its node has fallen silent."""
    cluster = services.cluster
    if cluster is None or not cluster.is_running:
        return []
    peers, elapsed = cluster.replica.peers, services.context.clock.elapsed()
    return [each for each in cluster.neighbours() if peers.state(each, elapsed) != "away"][:NODES]


def doubt_lost_nodes(services: Services, earlier: Sequence[str]) -> list[str]:
    """`earlier` is a result of `list_reachable_nodes`. A node that stops cleanly hands over its errors first."""
    if not earlier or services.cluster is None or list_reachable_nodes(services):
        return []
    absences = services.cluster.attendance.absences_of(earlier)
    stopped = {peer for peer, absence in absences.items() if absence.state == "left"}
    return [] if stopped.issuperset(earlier) else [_CUT_OFF]


def list_errors_elsewhere(
    entries: Sequence[Entry],
    changes: Mapping[Release, Changes],
    since: float,
    known: Knowledge,
    environment: str = "",
) -> Slowly[list[ErrorElsewhere]]:
    """The most frequent errors that first appeared after `since`, apart from the errors in `changes`.

    The callers of one bug share a row. `environment` is the environment that the check has named, if any.
    """
    own = {group for each in changes.values() for group in each.groups}
    recent = yield from keep(entries, lambda entry: entry.first >= since)
    others = yield from keep(recent, lambda entry: canonical(known.shared, entry.group) not in own)
    bugs: dict[str, list[tuple[Entry, int]]] = {}  # by canonical group
    for entry in others:
        yield
        if count := _count_without_excluded(entry, known, environment):
            bugs.setdefault(canonical(known.shared, entry.group), []).append((entry, count))
    totals = Counter({group: sum(count for _, count in members) for group, members in bugs.items()})
    rows: list[ErrorElsewhere] = []
    for group, count in totals.most_common(LISTED):
        members = sorted((entry for entry, _ in bugs[group]), key=lambda entry: entry.first)
        outline = yield from known_outline(group, known)
        rows.append(
            ErrorElsewhere(
                name=members[0].signature,
                title=outline.title if outline else "",
                count=count,
                services=sorted({name for each in members for name in each.sources.services} - {""}),
                first_release=members[0].first_release,
            )
        )
    return rows


def _count_without_excluded(entry: Entry, known: Knowledge, environment: str) -> int:
    """The occurrences that no `--no-issue` rule excludes."""
    rules, count = rules_of(known.shared), 0
    if not rules.may_exclude:
        return entry.total
    for signature in entry.members or (entry.signature,):
        for part in parts_of(signature, known.ledger, known.history):
            for facet, number in count_facets(part.counted, part.service).items():
                # A check with `--environment staging` overrides a rule about staging, but not a rule about a title.
                judged = facet._replace(environment="") if facet.environment == environment else facet
                count += 0 if rules.excludes(judged) else number
    return count
