"""What the sandbox may reach. These rules are functions of strings, so no test here opens a connection."""

import pytest
from msgspec.structs import replace

from aggregator.base.servers import Server, read_server
from aggregator.pulls.checks.judge import why_wrong
from aggregator.pulls.fix import Change, Checked, Comparison
from aggregator.pulls.network.addresses import Zone, find_zone
from aggregator.pulls.network.advice import add_obstacles, describe_refusal
from aggregator.pulls.network.destinations import Destinations, list_named
from aggregator.pulls.network.proxies import find_outgoing_proxy, remove_proxies
from node.config import ConfigError
from node.config.load import convert
from node.config.schema import SETTINGS

INTERFACES = ("10.0.0.7/24", "51.15.0.9/24", "2a01:4f8:1:2::9/64")
PUBLIC, PRIVATE, LOCAL = ({each} for each in Zone)
MIRROR = Server("mirror.corp", 443)


@pytest.mark.parametrize(
    ("zone", "addresses"),
    [
        (Zone.PUBLIC, "1.1.1.1 51.15.1.9 172.32.0.1 2606:4700::1 64:ff9b::101:101 ::ffff:1.1.1.1"),
        (Zone.PRIVATE, "10.0.0.8 172.17.0.2 192.168.1.1 100.64.0.1 198.18.0.1 fd12::1 fec0::1"),
        (Zone.PRIVATE, "51.15.0.10 2a01:4f8:1:2::a ::ffff:10.1.1.1 64:ff9b::a01:101 2002:a01:101::"),
        (
            Zone.LOCAL,
            "127.0.0.1 127.9.9.9 0.0.0.0 :: ::1 ::ffff:127.0.0.1 64:ff9b::7f00:1 2002:7f00:1::",
        ),
        (Zone.LOCAL, "10.0.0.7 51.15.0.9 2a01:4f8:1:2::9 ::ffff:10.0.0.7 fe80::1%eth0 224.0.0.251"),
        (Zone.LOCAL, "169.254.169.254 169.254.170.2 fd00:ec2::254 fd00:ec2::23 fd20:ce::254"),
        (Zone.LOCAL, "100.100.100.200 168.63.129.16 192.0.0.192 ::ffff:169.254.169.254"),
    ],
)
def test_address_has_its_zone(zone, addresses):
    found = {each: find_zone(each, INTERFACES) for each in addresses.split()}
    assert found == dict.fromkeys(found, zone)


@pytest.mark.parametrize(
    ("text", "server"),
    [
        ("Mirror.Corp.", "mirror.corp:443"),
        ("localhost:5432", "localhost:5432"),
        ("http://bot:p%40ss@my_index/simple?a=1", "my_index:80"),
        ("https://[0:0::1]:8443/", "[::1]:8443"),
        ("1password.example:443", "1password.example:443"),
    ],
)
def test_server_is_read_from_an_address(text, server):
    assert str(read_server(text)) == server


@pytest.mark.parametrize(
    "text",
    ["", "2130706433", "0x7f.1", "010.0.0.1", "10.1", "a b", "a:99999", "ftp://a", "[fe80::1%25a]"],
)
def test_address_that_programs_would_read_differently_is_refused(text):
    with pytest.raises(ValueError, match=r"IPv4|IPv6|HTTP|Port"):
        read_server(text)


def test_operator_names_servers_in_the_setting_and_in_variables():
    variables = {
        "GOPROXY": "https://go.corp:8443|http://old.corp,direct",
        "PIP_EXTRA_INDEX_URL": "https://a.corp/simple https://bot:secret@b.corp/simple",
        "CARGO_REGISTRIES_OWN_INDEX": "sparse+http://crates.corp:81/",
        "DATABASE_URL": "postgres://db.corp:5432/shop",
        "HTTPS_PROXY": "http://proxy.corp:3128",
        "npm_config_https_proxy": "http://proxy.corp:3128",
        "PIP_PROXY": "http://proxy.corp:3128",
    }
    named = sorted(map(str, list_named(["localhost:5432"], remove_proxies(variables))))
    assert named == [
        "a.corp:443",
        "b.corp:443",
        "crates.corp:81",
        "go.corp:8443",
        "localhost:5432",
        "old.corp:80",
    ]


@pytest.mark.parametrize(
    ("server", "zones", "before_agent", "after_agent"),
    [
        ("web.example:443", PUBLIC, True, True),
        ("1.1.1.1:80", PUBLIC, True, True),
        ("web.example:22", PUBLIC, False, False),
        ("mirror.corp:443", PRIVATE, True, False),
        ("mirror.corp:443", PUBLIC | PRIVATE, True, False),
        ("only-the-proxy-knows.corp:443", set(), True, False),
        ("mirror.corp:80", PRIVATE, False, False),
        ("10.0.0.8:443", PRIVATE, False, False),
        ("this-machine.corp:443", LOCAL, False, False),
        ("web.example:443", PUBLIC | LOCAL, False, False),
        ("named.corp:8080", LOCAL, True, True),
        ("named.corp:8081", PRIVATE, False, False),
    ],
)
def test_server_is_allowed_by_its_zone_and_port(server, zones, before_agent, after_agent):
    destinations = Destinations({Server("named.corp", 8080)})
    assert destinations.allows(read_server(server), zones) is before_agent
    destinations.on_agent_start()
    assert destinations.allows(read_server(server), zones) is after_agent


@pytest.mark.parametrize(
    ("before", "later", "is_allowed"),
    [(PRIVATE, PRIVATE, True), (PRIVATE, LOCAL, False), (PUBLIC, PRIVATE, False)],
)
def test_agent_keeps_only_a_host_that_was_already_private(before, later, is_allowed):
    destinations = Destinations(())
    destinations.on_reached(MIRROR, before)
    destinations.on_agent_start()
    assert destinations.allows(MIRROR, later) is is_allowed


def test_refusal_names_the_servers_and_the_remedy():
    assert describe_refusal(MIRROR) == "the sandbox may not reach mirror.corp:443: add it to pulls.hosts"
    assert "use this machine's host name" in describe_refusal(Server("localhost", 80))


def test_refused_connection_to_localhost_names_the_setting():
    advice, refused = "add localhost:PORT to pulls.hosts", "Error: connect ECONNREFUSED 127.0.0.1:6379"
    failed = Checked(True, False, (Change("a", b""),), refused)
    assert advice in why_wrong(add_obstacles(failed, []))
    assert advice in why_wrong(
        add_obstacles(Checked(True, False, (), "", refused, cannot_run="it fails"), [])
    )
    partly_red = replace(failed, passed_after=True, comparison=Comparison(still_red=("test_cache",)))
    assert advice in add_obstacles(partly_red, []).notes[0]
    for unchanged in (
        replace(failed, passed_after=True),
        replace(failed, changes=()),
        replace(failed, output="no"),
    ):
        assert add_obstacles(unchanged, []) == unchanged


@pytest.mark.parametrize(
    "text",
    [
        "5432",
        ".corp",
        "*.corp",
        "localhost",
        "a:99999",
        "300.1.1.1:80",
        "10.0.0.0/8",
        "redis://a:1",
        "a:b@c",
    ],
)
def test_setting_refuses_a_value_that_would_name_no_server(text):
    assert convert(SETTINGS["pulls.hosts"], ["a.corp", "https://a.corp/simple/", "[::1]:5432"])
    with pytest.raises(ConfigError, match=r"expected (HOST:PORT|a port)"):
        convert(SETTINGS["pulls.hosts"], [text])


@pytest.mark.parametrize(
    ("variables", "url", "proxy"),
    [
        ({}, "https://a.example", ""),
        ({"HTTPS_PROXY": "p:1"}, "https://a.example", "http://p:1"),
        ({"HTTPS_PROXY": "p:1"}, "http://a.example", ""),
        ({"HTTPS_PROXY": "p:1", "https_proxy": "https://q:2"}, "https://a.example", "https://q:2"),
        ({"ALL_PROXY": "socks5://s:1", "http_proxy": "p:1"}, "http://a.example", "http://p:1"),
        ({"PIP_PROXY": "p:1", "NO_PROXY": "corp"}, "http://a.example", "http://p:1"),
        ({"GOPROXY": "https://go.corp", "API_PROXY": "http://api"}, "https://a.example", ""),
        ({"ALL_PROXY": "p:1"}, "http://127.0.0.2:8000", ""),
        ({"ALL_PROXY": "p:1", "NO_PROXY": "localhost, .Corp"}, "https://a.corp", ""),
        ({"ALL_PROXY": "p:1", "NO_PROXY": "corp"}, "https://acorp", "http://p:1"),
        ({"ALL_PROXY": "p:1", "NO_PROXY": "a.corp:8443"}, "https://a.corp", "http://p:1"),
        ({"ALL_PROXY": "p:1", "NO_PROXY": "a.corp:8443"}, "https://a.corp:8443", ""),
        ({"ALL_PROXY": "p:1", "NO_PROXY": "10.0.0.0/8"}, "http://10.1.2.3", ""),
        ({"ALL_PROXY": "p:1", "NO_PROXY": "*"}, "http://a.example", ""),
    ],
)
def test_outgoing_proxy_follows_the_usual_variables(variables, url, proxy):
    assert find_outgoing_proxy(variables, url.partition(":")[0], read_server(url)) == proxy
