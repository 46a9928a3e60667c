"""Messages about the addresses of full nodes."""

import pytest

from aggregator.cluster.light.trouble import add_other_addresses, name_addresses
from node.cli.fleet.invite import Invited, invited_text

FIRST, SECOND = "/ip4/10.0.0.5/tcp/4718", "/ip4/10.0.0.5/tcp/47"


@pytest.mark.parametrize("reason", [f"nothing is listening at {FIRST}", f"{FIRST}/p2p/12D3: timed out"])
def test_reason_names_each_address_once(reason):
    assert add_other_addresses(reason, [f"{FIRST}/p2p/12D3"]) == reason
    assert add_other_addresses(reason, [FIRST, SECOND, SECOND]) == f"{reason}; also tried {SECOND}"


def test_long_list_of_addresses_is_cut():
    assert name_addresses(f"/dns/h{n}/tcp/1" for n in range(11)).endswith("/dns/h7/tcp/1 and 3 more")


@pytest.mark.parametrize(
    ("light", "host", "is_warned"),
    [
        (True, "ip4/192.168.1.4", True),
        (True, "ip4/100.64.0.7", True),
        (True, "ip6/fd00::1", True),
        (True, "ip4/8.8.8.8", False),
        (True, "dns/errors.example.org", False),
        (False, "ip4/192.168.1.4", False),
    ],
)
def test_light_invitation_warns_if_all_its_addresses_are_private(light, host, is_warned, capsys):
    invited = Invited("token", "mill", "tomorrow", 1, [FIRST, f"/{host}/tcp/4718/p2p/12D3"], light)
    assert invited_text(invited) == "token"
    said = capsys.readouterr().err
    assert [word in said for word in ("are private", "--address", "--dns")] == [is_warned] * 3
