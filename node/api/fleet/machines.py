"""The fleet as this node sees it: the answers for `machines` and `leader`.

Another node may see it differently: a peer that is away here may be there elsewhere. If two nodes see different
candidates, each may name another leader for a while. That is harmless, because the claim decides. The rules of the
election are in `aggregator/issues/creating/election.py`.
"""

import heapq
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from aggregator import __version__
from aggregator.base.reason import Reason
from aggregator.base.text import rfc3339
from aggregator.cluster.absence import Absence
from aggregator.cluster.features import FEATURES
from aggregator.cluster.messages import Presence
from aggregator.state import machine_name
from node.api.issues.obstacles import ABSENT
from node.api.schemas.fleet import Leading, PeerRow, Runner
from node.api.schemas.issues import Obstacle
from node.clock import Clock

if TYPE_CHECKING:
    from node.cluster.network.links import PeerLink
    from node.cluster.service import Cluster


class MemberList:
    def __init__(self, cluster: Cluster, clock: Clock) -> None:
        self._replica, self._network = cluster.replica, cluster.network
        self._sync, self._election = cluster.sync, cluster.election
        self._attendance, self._clock = cluster.attendance, clock
        self._make_presence = cluster.make_presence

    def peers(self) -> list[PeerRow]:
        """This node, then those that are here, then the latest of the others."""
        links = {link.peer_id: link for link in self._network.peers()}
        absences = self._attendance.absences()
        refused = self._replica.peers.find_too_old(self._clock.elapsed())
        known = {*links, *self._replica.peers.seen, *absences, *refused} - {self._replica.peer}
        listens = {address.rpartition("/")[2]: address for address in self._network.others}
        rows = [
            self._peer_row(peer, links.get(peer), absences.get(peer), listens.get(peer, ""))
            for peer in known
        ]
        return [self._own_row(), *sorted(rows, key=_place_in_list)]

    def with_older(self, latest: Sequence[PeerRow]) -> Iterator[PeerRow]:
        """The rows of `peers` and those of all other members, which it reads from disk as it goes."""
        return heapq.merge(latest, self._read_rows({row.peer for row in latest}), key=_place_in_list)

    def _read_rows(self, skipped: set[str]) -> Iterator[PeerRow]:
        last = ""
        while peers := self._replica.state.archive.peers_after(last):
            last, absences = peers[-1], self._attendance.absences_of(peers)
            yield from (
                self._peer_row(peer, None, absences.get(peer)) for peer in peers if peer not in skipped
            )

    def leading(self, obstacles: Sequence[Obstacle] = ()) -> list[Leading]:
        """The candidates for each repository that any node knows, by name."""
        names = [each.repository for each in obstacles]
        for seen in self._replica.peers.seen.values():
            names += [*seen.presence.candidate, *seen.presence.refused]
        names += self._election.trouble()
        names += self._election.candidates()
        by_lower = {name.lower(): name for name in names}
        return [self._leader_of(by_lower[each], obstacles) for each in sorted(by_lower)]

    def _own_row(self) -> PeerRow:
        """This node does not receive its own presence, so these fields have other sources."""
        row = self._peer_row(self._replica.peer, None)
        addresses = self._network.addresses
        return replace(
            row,
            state="self",
            address=addresses[0] if addresses else "",
            last_seen=rfc3339(self._clock.now()),
            version=__version__,
            features=list(FEATURES),
            settled=self._election.is_synced(),
            candidate=sorted(self._election.candidates()),
            reason="" if row.joined else Reason.NOT_LET_IN.name,
        )

    def _peer_row(
        self, peer: str, link: PeerLink | None, absence: Absence | None = None, listens: str = ""
    ) -> PeerRow:
        now = self._clock.now()
        elapsed = self._clock.elapsed()
        seen = self._replica.peers.seen.get(peer)
        member = self._replica.roster.member(peer)
        presence = seen.presence if seen else None
        reason = self._replica.why_not(peer)
        address = link.address if link else ""
        if not address and presence and presence.addresses:
            address = presence.addresses[0]
        last_presence = now - (elapsed - seen.received) if seen else absence.since if absence else 0.0
        state = absence.state if absence else self._replica.peers.state(peer, elapsed)
        if refused := self._replica.peers.find_too_old(elapsed).get(peer):
            state, last_presence = "refused", now - (elapsed - refused.heard)
        last_seen = now if link else last_presence  # the network cuts a link that does not answer
        synced_at = self._sync.compared.get(peer) if link else None
        return PeerRow(
            peer=peer,
            machine=machine_name(self._replica.state, peer),
            state=state,
            link=link.direction if link else "",
            address=address,
            last_seen=rfc3339(last_seen) if last_seen else "",
            lag=None if synced_at is None else round(elapsed - synced_at, 1),
            version=refused.version if refused else presence.version if presence else "",
            settled=bool(presence and presence.synced),
            candidate=sorted(presence.candidate) if presence else [],
            joined=rfc3339(member.joined) if member else "",
            invitation=member.invitation.key.hex() if member else "",
            reason=reason.name if reason else "",
            listens=listens,
            former=bool(absence and absence.former and not link and not refused),
            features=presence.features if presence else [],
            outdated=bool(refused),
        )

    def _leader_of(self, repository: str, obstacles: Sequence[Obstacle]) -> Leading:
        ranking = self._election.rank_candidates(repository)
        peer = self._replica.peer
        former = {each for each, absence in self._attendance.absences().items() if absence.former}
        causes = {each.peer: each.cause for each in obstacles if each.repository == repository.lower()}
        others = sorted(({peer, *self._replica.peers.seen} - former).union(causes) - set(ranking.order))
        runners = [
            Runner(
                peer=each,
                machine=machine_name(self._replica.state, each),
                rank=None if each in others else rank,
                reason=self._why_not(each, repository, ranking.reason, causes.get(each, ""))
                if each in others
                else "",
                trouble="" if each in others else _find(self._presence_of(each).refused, repository),
            )
            for rank, each in enumerate(ranking.order + others)
        ]
        return Leading(
            repository=repository,
            leader=ranking.order[0] if ranking.order else "",
            reason=self._why_not(peer, repository, ranking.reason) if ranking.reason else "",
            runners=runners,
        )

    def _presence_of(self, peer: str) -> Presence:
        is_own = peer == self._replica.peer
        return self._make_presence() if is_own else self._replica.peers.seen[peer].presence

    def _why_not(self, peer: str, repository: str, own_reason: Reason | None, obstacle: str = "") -> str:
        """The first thing that keeps a node from being a candidate."""
        if peer == self._replica.peer:
            trouble = self._election.trouble()
            if not trouble and not self._election.candidates():
                return Reason.FILING_OFF.name
            return _find(trouble, repository) or (own_reason.name if own_reason else "")
        reason = self._replica.why_not(peer)
        if reason:
            return reason.name
        state = self._replica.peers.state(peer, self._clock.elapsed())
        if state != "here":
            return obstacle if obstacle in ABSENT else state
        presence = self._presence_of(peer)
        if not presence.candidate and not presence.refused:
            return Reason.FILING_OFF.name
        reason = Reason.NO_ROUTE if presence.synced else Reason.NOT_SYNCED
        return _find(presence.refused, repository) or reason.name


def _place_in_list(row: PeerRow) -> tuple[bool, bool, bool, str]:
    return row.state != "self", row.state != "here", not row.link, row.peer


def _find(reasons: Mapping[str, str], repository: str) -> str:
    """Names of repositories are compared without regard to case."""
    by_lower = {name.lower(): reason for name, reason in reasons.items()}
    return by_lower.get(repository.lower(), "")
