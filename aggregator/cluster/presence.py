"""Presence: which nodes are there, and which of them are candidates to file.

Every node sends its presence once in a `period`, which grows with the nodes that are there. After three silent
periods, it is away and no candidate. A node that stops says goodbye and is gone at once. Two nodes that see different
candidates for a while do double work, and no harm.

A full node before `OLDEST` is refused in the handshake, but gossip may still bring its presence. It never counts as
being there. Otherwise this node would leave the issues, notifications and missed jobs to a node that lacks its counts.

All times are seconds on this node's elapsed clock, except where a comment says otherwise.
"""

import re
from itertools import takewhile
from typing import NamedTuple

from aggregator.cluster.messages import LONGEST_DELAY, Presence
from aggregator.cluster.twins import MEMORY, Twins

PULSE = 5.0  # seconds between two presences of one node in a small fleet
SHORTEST = 1.0  # seconds; a shorter pulse would take a busy machine for a dead one
SHARE = 4.0  # presences a second, of all nodes together, at most
MISSED = 3  # periods without a word until a node is away
SMALL = 8  # In a fleet of up to this many nodes, every presence travels at once.
DELAY_SHARE = 0.4  # A presence may wait for this share of a period at each hop.
ABSENT = 1_000  # nodes that are away or have left, and whose last presence is kept
# Full nodes share a fleet from this release on. When you raise it, delete the branches that name an earlier release.
OLDEST = (0, 37)
# A member that is too old is reported for this many seconds after it was last heard.
TOO_OLD_MEMORY = 3_600.0


class Seen(NamedTuple):
    presence: Presence
    received: float


class TooOld(NamedTuple):
    version: str
    heard: float


def is_too_old(version: str) -> bool:
    """Whether this names a release before `OLDEST`. Another implementation may send any other text."""
    numbers = re.match(r"(\d{1,9})\.(\d{1,9})\.\d{1,9}\Z", version, re.ASCII)
    return numbers is not None and (int(numbers[1]), int(numbers[2])) < OLDEST


def pulse_of(takeover_age: float) -> float:
    """The pulse of a fleet in which a claim may be taken over after `takeover_age` seconds.

    The others must notice a dead filer before that. So the pulse is shorter in tests with a short age.
    """
    return min(PULSE, max(SHORTEST, takeover_age / 4))


def period(nodes: int, pulse: float = PULSE) -> float:
    """Seconds between two presences of one node in a fleet of `nodes`."""
    return max(pulse, nodes / SHARE)


def allow_delay(nodes: int, pulse: float, *, has_changed: bool, is_filer: bool) -> float:
    """The seconds for which a presence may wait for a batch at each hop. Batches halve an idle node's CPU time.

    The others measure silence from the arrival of a presence. So the delay is a small part of the period, and the
    presence of a filer never waits, because that would postpone its replacement.
    """
    if nodes <= SMALL or has_changed or is_filer:
        return 0.0
    return min(DELAY_SHARE * period(nodes, pulse), LONGEST_DELAY)


class Peers:
    """The last presence of every other node that is there, or was lately. `pulse` is the same on all nodes."""

    def __init__(self, pulse: float = PULSE) -> None:
        self.pulse = pulse
        self.seen: dict[str, Seen] = {}  # by peer id; the oldest first
        self.twins = Twins()
        self._recent: dict[str, Seen] = {}  # without those that left or fell silent; the oldest first
        self._too_old: dict[str, TooOld] = {}  # by peer id

    def receive(self, peer: str, presence: Presence, now: float) -> bool:
        """Take in a presence. Returns False if it is older than the known one, or its version is too old."""
        self.note_version(peer, presence.version, now)
        if is_too_old(presence.version):
            if presence.leaving:
                del self._too_old[peer]
            return False
        self.twins.on_message(peer, presence.incarnation, now, presence.leaving)
        known = self.seen.get(peer)
        if known and presence.at <= known.presence.at:
            # After a restart with the clock set back every presence seems old. It counts when the known one is away.
            has_restarted = presence.incarnation != known.presence.incarnation
            if not has_restarted or not self._is_silent(known, now):
                return False
        self.seen.pop(peer, None)
        self.seen[peer] = Seen(presence, now)
        self._recent.pop(peer, None)
        self._drop_silent(now)
        if not presence.leaving:
            self._recent[peer] = self.seen[peer]
        while len(self.seen) > len(self._recent) + ABSENT:
            del self.seen[next(each for each in self.seen if each not in self._recent)]
        return True

    def note_version(self, peer: str, version: str, now: float) -> None:
        """A member has named its version, in a hello or a presence."""
        self._too_old.pop(peer, None)
        if is_too_old(version):
            self._too_old[peer] = TooOld(version, now)
        if len(self._too_old) > ABSENT:
            del self._too_old[next(iter(self._too_old))]

    def find_too_old(self, now: float) -> dict[str, TooOld]:
        """The running members that must be upgraded, by peer id."""
        return {peer: each for peer, each in self._too_old.items() if now - each.heard <= TOO_OLD_MEMORY}

    def longest_silence(self) -> float:
        """Seconds without a presence until a node is away."""
        return MISSED * period(len(self._recent) + 1, self.pulse)

    def find_twins(self, now: float) -> set[str]:
        """The peer ids that several running nodes use. A twin never hears the other one, but its neighbours do."""
        told = (seen.presence.twins for seen in self.seen.values() if now - seen.received <= MEMORY)
        return set(self.twins.find(now)).union(*told)

    def state(self, peer: str, now: float) -> str:
        """`here`, `away`, `left`, or `unknown`."""
        seen = self.seen.get(peer)
        if seen is None:
            return "unknown"
        if seen.presence.leaving:
            return "left"
        return "here" if peer in self._recent and not self._is_silent(seen, now) else "away"

    def here(self, now: float) -> dict[str, Presence]:
        longest = self.longest_silence()
        return {
            peer: seen.presence for peer, seen in self._recent.items() if now - seen.received <= longest
        }

    def count_here(self, now: float) -> int:
        silent = takewhile(lambda seen: self._is_silent(seen, now), self._recent.values())
        return len(self._recent) - len(list(silent))

    def candidates(self, repository: str, now: float) -> list[str]:
        """Peer ids of the nodes that are there, are synced, and may file for `repository`."""
        found: list[str] = []
        for peer, presence in self.here(now).items():
            names = [name.lower() for name in presence.candidate]
            if presence.synced and repository.lower() in names:
                found.append(peer)
        return found

    def _is_silent(self, seen: Seen, now: float) -> bool:
        return now - seen.received > self.longest_silence()

    def _drop_silent(self, now: float) -> None:
        while self._recent:
            peer, seen = next(iter(self._recent.items()))
            if not self._is_silent(seen, now):
                return
            del self._recent[peer]


class FirstSync:
    """Whether this node knows enough of the fleet to file. Before, it would file what was muted or filed long ago.

    It waits until it has what all its neighbours held when sync began, because one of them may have lost its disk, too.
    After a sleep (a suspended machine, a stopped process) it waits again.
    """

    ALONE = 60.0  # seconds to wait if there is no neighbour
    LONGEST = 120.0  # seconds to wait without progress
    SLEPT = 60.0  # seconds between two calls that show that this node slept

    def __init__(self, now: float, has_fleet_key: bool = False) -> None:
        self.has_fleet_key = has_fleet_key
        self._began = self._called = self._progress = now
        self._has_neighbour = self._complete = False
        self._wait_alone = self.ALONE

    @property
    def is_complete(self) -> bool:
        """Whether this node has all that its neighbours held. `is_done` is also true if it gave up."""
        return self._complete

    def expect_nobody(self) -> None:
        """This node knows no other node, so it does not wait for one."""
        self._wait_alone = 0.0

    def on_neighbour(self) -> None:
        self._has_neighbour = True

    def waits_for(self, compared: float, now: float) -> bool:
        """Whether it waits for a neighbour whose last complete comparison began at `compared`."""
        return not self.is_done(now) and compared < self._began

    def on_progress(self, now: float) -> None:
        """A part of what it waits for has arrived."""
        if not self.is_done(now):
            self._progress = now

    def on_complete(self, began: float, now: float) -> None:
        """Comparisons that began at `began` or later have fetched everything that the neighbours have."""
        self._notice_sleep(now)
        self._complete = self._complete or began >= self._began

    def is_done(self, now: float) -> bool:
        """Call this several times a minute; a long pause means that the node slept."""
        self._notice_sleep(now)
        waited = now - self._began
        return (
            self._complete
            or now - self._progress >= self.LONGEST
            or (not self._has_neighbour and waited >= self._wait_alone)
        )

    def may_admit(self, now: float) -> bool:
        """Whether this node knows which invitations are used up.

        Waiting is not enough, because a stranger's flood may keep the others away. But the machine that invites must
        be able to replace all others.
        """
        return self.is_done(now) and (self._complete or self.has_fleet_key or not self._wait_alone)

    def _notice_sleep(self, now: float) -> None:
        if now - self._called > self.SLEPT:
            self._began, self._progress, self._complete = now, now, False
        self._called = now
