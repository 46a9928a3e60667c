"""The choice of a voucher, and the length of chains."""

from pathlib import Path

import pytest
import trio
from msgspec.msgpack import encode

from aggregator.cluster.handshake import Hello, admit
from aggregator.cluster.membership import DEPTH, UNLIMITED, Member
from node.cli.app import make_parser
from node.cluster import NetworkError
from node.cluster.fleet_file import KEY_NAME, FleetFile
from node.cluster.voucher import rank_vouchers, shorten_chain
from node.identity import save_identity
from tests.unit.people import FLEET, LENGTH, NOW, asking, invitation, member, network_key, replica


@pytest.mark.usefixtures("autojump_clock")
@pytest.mark.long
async def test_members_that_do_not_tell_their_depth_rank_as_usual_ones() -> None:
    async def ask(address: str, _protocol: str, _question: bytes) -> bytes:
        if address == "old":
            raise NetworkError("unknown protocol")
        if address == "frozen":
            await trio.sleep_forever()
        return encode({"deep": 9, "usual": 2, "first": 1}.get(address))

    ranked = await rank_vouchers(["deep", "old", "usual", "frozen", "odd", "first"], ask)
    assert ranked == ["first", "old", "usual", "frozen", "odd", "deep"]


@pytest.mark.long
def test_fleet_that_hands_on_its_key_outlives_the_longest_chain(tmp_path: Path) -> None:
    save_identity(tmp_path / KEY_NAME, FLEET)
    unlimited, voucher = invitation(uses=UNLIMITED), replica("alice", member("alice"))
    for name in map(str, range(DEPTH + 2)):
        request = asking(name, unlimited)
        joined = admit(voucher, request.peer, Hello(encode(request), "1", LENGTH), NOW)
        assert isinstance(joined, Member)
        file = FleetFile(
            name="shop",
            id=FLEET.public,
            network_keys=[network_key()],
            marker=b"",
            length=LENGTH,
            member=joined,
        )
        assert shorten_chain(tmp_path / "without the key", file) == file
        voucher = replica(name, shorten_chain(tmp_path, file).member, *voucher.roster.path(joined.peer))
        assert len(voucher.roster.path(voucher.peer)) == 1


@pytest.mark.long
def test_uses_are_at_most_1000_or_unlimited() -> None:
    parser = make_parser()
    for given, uses in (("1000", 1_000), ("unlimited", UNLIMITED), (str(2**31), UNLIMITED)):
        assert parser.parse_args(["invite", "--uses", given]).uses == uses
    for given in ("0", "1001", "many"):
        with pytest.raises(SystemExit):
            parser.parse_args(["invite", "--uses", given])
