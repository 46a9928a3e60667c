"""JSON fields of f80939c. An answer that inherits from a class here has them beside today's fields."""

from msgspec import Struct
from msgspec.structs import force_setattr

RENAMED = {
    "root": "group",
    "kin": "related_key",
    "rulings": "decisions",
    "until": "starts",
    "others": "unconfirmed",
    "heard": "received",
    "heard_pages": "received_pages",
    "sync_unreachable": "sync_unanswered",
    "sync_nonsense": "sync_bad_answers",
}


def with_old_keys(counts: dict[str, int]) -> dict[str, int]:
    return counts | {old: counts[new] for old, new in RENAMED.items() if new in counts}


def _copy(answer: Struct, *names: str) -> None:
    for old in names:
        force_setattr(answer, old, getattr(answer, RENAMED[old]))


class OldGroup(Struct, frozen=True, kw_only=True):
    root: str = ""

    def __post_init__(self) -> None:
        _copy(self, "root")


class OldRow(OldGroup, frozen=True, kw_only=True):
    kept_by: str = ""  # always empty: every node has all counts


class OldExplained(OldGroup, frozen=True, kw_only=True):
    kin: str = ""

    def __post_init__(self) -> None:
        _copy(self, "root", "kin")


class OldRuled(Struct, frozen=True, kw_only=True):
    rulings: list[str] = []

    def __post_init__(self) -> None:
        _copy(self, "rulings")


class OldRunner(Struct, frozen=True, kw_only=True):
    wait: float = 0.0  # always 0: a node files as soon as it is first


class OldRotate(Struct, frozen=True, kw_only=True):
    network: list[object] = []
    successions: list[object] = []

    def __post_init__(self) -> None:
        if self.network or self.successions:  # the caller would believe that its own keys are in use
            raise ValueError('the node makes the key itself: send {} or {"now": true}')


class OldRotated(Struct, frozen=True, kw_only=True):
    until: str = ""
    others: list[str] = []
    told: list[str] = []  # peer ids of the neighbours that have the key
    fleet_keys: int = 1  # always 1: a rotation makes no new fleet key

    def __post_init__(self) -> None:
        _copy(self, "until", "others")
