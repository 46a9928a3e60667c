"""Answers a neighbour. This side remembers nothing about it, and the size of every answer is limited."""

from itertools import islice, tee

from msgspec.msgpack import encode

from aggregator.cluster import sync
from aggregator.cluster.changes import Wanted
from aggregator.cluster.light.proof import is_light
from aggregator.cluster.messages import ListVersions, StateEntry, VersionList, pack_state
from aggregator.cluster.replica import Replica
from aggregator.cluster.sync2.messages import (
    FETCHED,
    LISTED,
    SUMS,
    Answer,
    Changed,
    Cursor,
    Digests,
    EntryList,
    Fetch,
    Fetched,
    ListEntries,
    ListMachines,
    MachineList,
    Poll,
    Question,
    Scope,
    Survey,
    Totals,
)
from aggregator.counts.page import PageKey
from aggregator.state.archive import HOUR


def find_totals(replica: Replica, scope: Scope, neighbour: str = "") -> Totals:
    state, digest = replica.state, replica.offer_to(neighbour)
    machines = sum(state.archive.hours(scope.hour).values())
    return Totals(state.kept_sums.total(), machines, digest.total(max(scope.horizon, digest.horizon)))


def find_digests(replica: Replica, scope: Scope, neighbour: str = "") -> Digests:
    state, digest = replica.state, replica.offer_to(neighbour)
    hours = state.archive.hours(scope.hour).items()
    windows = digest.windows(max(scope.horizon, digest.horizon)).items()
    return Digests(state.kept_sums.all(), list(islice(hours, SUMS)), list(islice(windows, SUMS)))


def find_end(replica: Replica) -> Cursor:
    return Cursor(replica.node.origin.incarnation, replica.changes.last)


def answer(question: Question, replica: Replica, neighbour: str = "") -> Answer:
    state, digest = replica.state, replica.offer_to(neighbour)
    match question:
        case Poll():
            return _list_changes(question, replica, neighbour)
        case Survey(scope):
            return find_digests(replica, scope, neighbour)
        case ListEntries(buckets, after):
            entries, places = tee(state.in_order(set(buckets), after))
            message = pack_state((entry for _, entry in entries), sync.ANSWER_BYTES // 4)
            sent = list(islice(places, len(message.facts) + len(message.decisions)))
            return EntryList(message, sent[-1][0] if sent else None)
        case ListMachines(hour, now, after):
            return MachineList(
                [(m.peer, m.mark) for m in state.archive.retiring(hour, now, after, LISTED)]
            )
        case ListVersions():
            return VersionList(list(islice(sync.list_versions(question, digest), LISTED)))
        case Fetch(peers, keys):
            proofs = [each for peer in peers[:FETCHED] for each in state.archive.proof(peer)]
            pages = sync.pack_pages(map(digest.page, keys[:FETCHED]))
            authors = {page.key.origin.peer for page in pages if is_light(page.key)}
            return Fetched(proofs, pages, replica.light.proofs(authors))


def _list_changes(poll: Poll, replica: Replica, neighbour: str) -> Changed:
    """Leaves out the changes of a part whose total is the same on both sides."""
    totals, end = find_totals(replica, poll.scope, neighbour), find_end(replica)
    changes = None
    if poll.after and poll.after.incarnation == end.incarnation:
        changes = replica.changes.since(poll.after.number)
    if changes is None:
        return Changed(end, totals, gap=True)
    peers: list[str] = []
    keys: list[PageKey] = []
    entries: list[StateEntry] = []
    cursor, size = end, 0
    for number, change in changes:
        if isinstance(change, str):
            peers.append(change)
        elif isinstance(change, PageKey):
            if totals.pages != poll.totals.pages and change.window >= poll.scope.horizon:
                keys.append(change)
        elif totals.state != poll.totals.state:
            entries.append(change)
            size += len(encode(change))
        if size >= sync.ANSWER_BYTES or len(peers) + len(keys) + len(entries) >= LISTED:
            cursor = end._replace(number=number)
            break
    wanted = {peer for peer in peers if isinstance(peer, Wanted)}
    machines = [
        (each.peer, each.mark)
        for each in replica.state.archive.summaries(set(peers))
        if each.until // HOUR >= poll.scope.hour or each.peer in wanted
    ]
    return Changed(
        cursor,
        totals,
        more=cursor != end,
        state=pack_state(entries, size) if entries else None,
        machines=machines,
        versions=[version for key in keys if (version := replica.offer_to(neighbour).version(key))],
    )
