"""The questions and answers of `sync/2`. Each is one MessagePack value, compressed.

Here the state leaves out the proofs of machines. To continue, pass an answer's `cursor` or `last` as the next `after`.
"""

from typing import Annotated, NamedTuple

import msgspec

from aggregator.base.text import UNREADABLE, brief
from aggregator.cluster.compression import compress, decompress
from aggregator.cluster.digest import Version
from aggregator.cluster.light.proof import LightProof
from aggregator.cluster.messages import BadAnswer, StateMessage
from aggregator.counts.page import Page, PageKey
from aggregator.state import Decision
from aggregator.state.shared import Place

LISTED = 1_024  # changes, versions or machines in one answer
SUMS = 16_384  # hours in one answer, and as many windows
FETCHED = 64  # pages in one question, and as many proofs

Hour = Annotated[int, msgspec.Meta(ge=0, lt=2**40)]  # since 1970
Marks = list[tuple[str, int]]  # peer ids, each with the mark of its proof


class Cursor(NamedTuple):
    """A place in the changes of one process."""

    incarnation: str
    number: int


class Scope(NamedTuple):
    """The asking side keeps pages from this window on, and wants machines that retire from this hour on."""

    horizon: int
    hour: Hour


class Totals(NamedTuple):
    state: bytes
    machines: int
    pages: bytes


class Poll(msgspec.Struct, frozen=True, tag="poll"):
    scope: Scope
    totals: Totals
    own: Cursor  # the end of the asking side's changes
    after: Cursor | None = None


class Changed(msgspec.Struct, frozen=True, tag="changed", omit_defaults=True):
    cursor: Cursor
    totals: Totals
    gap: bool = False  # the cursor of the question is unknown or too old
    more: bool = False
    state: StateMessage | None = None
    machines: Marks = []
    versions: list[Version] = []


class Survey(msgspec.Struct, frozen=True, tag="survey"):
    scope: Scope


class Digests(msgspec.Struct, frozen=True, tag="digests"):
    buckets: list[bytes]
    hours: list[tuple[Hour, int]]  # the latest first
    windows: list[tuple[int, bytes]]  # the newest first


class ListEntries(msgspec.Struct, frozen=True, tag="entries"):
    buckets: list[int]
    after: Place | None = None


class EntryList(msgspec.Struct, frozen=True, tag="entry-list"):
    state: StateMessage
    last: Place | None = None


class ListMachines(msgspec.Struct, frozen=True, tag="machines"):
    hour: Hour
    now: Annotated[float, msgspec.Meta(ge=0, lt=2**40)]  # leave out those that have retired by then
    after: str = ""


class MachineList(msgspec.Struct, frozen=True, tag="machine-list"):
    machines: Marks


class ListVersions(msgspec.Struct, frozen=True, tag="versions", omit_defaults=True):
    windows: list[int]
    after: PageKey | None = None  # only pages behind this one, which is in the first of the windows


class VersionList(msgspec.Struct, frozen=True, tag="version-list"):
    """In the order of the windows in the question, then by key. After a full list, ask for the rest."""

    versions: list[Version]


class Fetch(msgspec.Struct, frozen=True, tag="fetch"):
    peers: list[str]
    keys: list[PageKey]


class Fetched(msgspec.Struct, frozen=True, tag="fetched", omit_defaults=True):
    proofs: list[Decision]
    pages: list[Page]
    light: list[LightProof] = []  # of the authors of light pages


Question = Poll | Survey | ListEntries | ListMachines | ListVersions | Fetch
Answer = Changed | Digests | EntryList | MachineList | VersionList | Fetched

_questions = msgspec.msgpack.Decoder(Question)
_answers = msgspec.msgpack.Decoder(Answer)


def pack(message: Question | Answer) -> bytes:
    return compress(msgspec.msgpack.encode(message))


def read_question(data: bytes) -> Question:
    """Raises ValueError."""
    return _questions.decode(decompress(data))


def read_answer(data: bytes) -> Answer:
    """Raises `BadAnswer`."""
    try:
        return _answers.decode(decompress(data))
    except (ValueError, *UNREADABLE) as error:
        raise BadAnswer(brief(error)) from None
