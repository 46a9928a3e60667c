"""The requests in a light node's call, and their answers. Each is one MessagePack map, compressed."""

from typing import Annotated, NamedTuple

import msgspec

from aggregator.base.text import UNREADABLE, brief
from aggregator.cluster.compression import compress, decompress
from aggregator.cluster.invitation import NetworkKey
from aggregator.cluster.light.excerpt import Excerpt, ExcerptRequest, Hash
from aggregator.cluster.light.proof import LightProof
from aggregator.cluster.membership import DEPTH, Member
from aggregator.cluster.messages import BadAnswer
from aggregator.counts.page import Page, PageKey
from aggregator.counts.tally import MAX_USER, OTHERS, Key
from aggregator.occurrences.occurrence import Occurrence
from aggregator.state.check_ins import CheckIn
from aggregator.state.erasures import ErasureOffer
from aggregator.state.runs import RunReport

PAGES_SENT = 64  # in one request
SAMPLES_SENT = 64
CHECK_INS_SENT = 64
RUNS_SENT = 64
OCCURRENCES_SENT = 200
REQUEST_BYTES = 512 * 1024  # of the bodies and records in one request
ADDRESSES = 16  # in one receipt

# memberships from that of a full node to one that the fleet key signed
MemberPath = Annotated[list[Member], msgspec.Meta(max_length=DEPTH)]
Name = Annotated[str, msgspec.Meta(max_length=256)]


class LightSample(NamedTuple):
    """A stored sample without its peer id, which the proof names."""

    incarnation: Name
    signature: Name
    service: Name
    user: Annotated[int, msgspec.Meta(ge=OTHERS, le=MAX_USER)]
    day: Annotated[int, msgspec.Meta(ge=0, lt=2**31)]
    slot: Annotated[int, msgspec.Meta(ge=0, le=1)]
    id: Name
    record: bytes


class Identify(msgspec.Struct, frozen=True, tag="identify"):
    """Asks a node to prove its full membership."""


class Identified(msgspec.Struct, frozen=True, tag="identified"):
    path: MemberPath


class Deliver(msgspec.Struct, frozen=True, tag="deliver", omit_defaults=True):
    """Without pages, samples and check-ins, it joins the fleet or only asks for news."""

    proof: LightProof
    path: MemberPath = []  # of its voucher, whom a later full node may never have met
    pages: Annotated[list[Page], msgspec.Meta(max_length=PAGES_SENT)] = []
    samples: Annotated[list[LightSample], msgspec.Meta(max_length=SAMPLES_SENT)] = []
    excerpt: ExcerptRequest | None = None
    check_ins: Annotated[list[CheckIn], msgspec.Meta(max_length=CHECK_INS_SENT)] = []
    erasures: Hash | None = None  # the tag of the orders that the caller has; None: it wants none
    occurrences: Annotated[list[Occurrence], msgspec.Meta(max_length=OCCURRENCES_SENT)] = []
    storage: str = ""  # the name of the trouble for which the caller cannot write its database
    runs: Annotated[list[RunReport], msgspec.Meta(max_length=RUNS_SENT)] = []


class RunAdvice(msgspec.Struct, frozen=True):
    """Says how often the caller should report its runs; see `runs.py`."""

    is_watched: bool = False  # It should call for each start and stop, and every minute of a young run.
    spread: int = 0  # Otherwise it should call for a new release within this many seconds.


class Receipt(msgspec.Struct, frozen=True, tag="receipt", omit_defaults=True):
    """The full node has the request on its disk, except the `refused` pages.

    A node that has not synced omits `edition`, and also `network_keys`, because it may not know a ban yet.
    """

    incarnation: str  # of the full node; after a restart it may have another disk
    name: str = ""  # its host name
    copied: bool = False  # a neighbour has it, too. For an empty request: there is a neighbour
    refused: list[tuple[PageKey, str]] = []  # each with the name of a reason
    wanted: list[Key] = []  # sources in these pages for which one of the two nodes lacks a sample
    addresses: Annotated[list[str], msgspec.Meta(max_length=ADDRESSES)] = []  # of full nodes
    network_keys: list[NetworkKey] = []
    member: Member | None = None  # the full node has vouched: show this and `path` from now on
    path: MemberPath = []
    edition: Hash | None = None  # of its patterns; None: keep yours
    excerpt: Excerpt | None = None  # if the request has asked, and has another one
    checked_in: bool = False  # Light nodes up to 0.37.0 repeat their check-ins until this is true.
    erasures: ErasureOffer | None = None  # if the request has another tag
    occurrences: int = 0  # that the next request may bring
    repeat_pause: int = 0  # Mere repeats should wait this many seconds; see `repeats.py`.
    runs: RunAdvice = RunAdvice()  # This is the default advice unless the request has runs.


class Busy(msgspec.Struct, frozen=True, tag="busy"):
    """Try another node, or this one later."""


class Rejected(msgspec.Struct, frozen=True, tag="rejected"):
    reason: str  # its name. `NOT_LET_IN`: this node cannot vouch now, but another one may


LightRequest = Identify | Deliver
LightAnswer = Identified | Receipt | Busy | Rejected

_requests = msgspec.msgpack.Decoder(LightRequest)
_answers = msgspec.msgpack.Decoder(LightAnswer)


def pack(message: LightRequest | LightAnswer) -> bytes:
    return compress(msgspec.msgpack.encode(message))


def read_request(data: bytes) -> LightRequest | None:
    """None if it cannot be read."""
    try:
        return _requests.decode(decompress(data))
    except (ValueError, *UNREADABLE):
        return None


def read_answer(data: bytes) -> LightAnswer:
    """Raises `BadAnswer`."""
    try:
        return _answers.decode(decompress(data))
    except (ValueError, *UNREADABLE) as error:
        raise BadAnswer(brief(error)) from None
