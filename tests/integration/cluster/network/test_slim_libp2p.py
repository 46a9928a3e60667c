"""Nodes work without the packages that our installations leave out."""

import subprocess
import sys
import tomllib
from importlib.metadata import packages_distributions, requires

import pytest
from libp2p.crypto.pb import crypto_pb2
from libp2p.crypto.serialization import deserialize_public_key
from packaging.requirements import Requirement
from packaging.version import Version

from tests.fleet.harness import ROOT
from tools.requirements import name_of, select

# Two hosts meet by a name that only /etc/hosts knows.
MEET = """
import sys
sys.modules.update(dict.fromkeys(sys.argv[1:]))
import trio
import node.roles.full, node.roles.light, node.cluster.service, node.cli.fleet.join, node.web.app, apprise, github
from node.cluster.network import NetworkSettings, ask_address, host, settings

async def meet():
    keys, psk = settings.key_pair(b"a" * 32), "ab" * 32
    alice = host.build_host(NetworkSettings(psk=psk), keys)
    async with host.running(alice):
        await host.swarm_of(alice).listen(host.Multiaddr("/ip4/127.0.0.1/tcp/0"))
        port = alice.get_transport_addrs()[0].value_for_protocol("tcp")
        await ask_address(f"/dns/localhost/tcp/{port}/p2p/{alice.get_id()}", psk, b"b" * 32, 120)

trio.run(meet)
print(*(name for name, module in sys.modules.items() if module))
"""


@pytest.mark.long
def test_no_installation_has_a_package_that_needs_a_compiler():
    names = set(map(name_of, select([])))
    assert names >= {"libp2p", "noiseprotocol", "pytest", "ruamel-yaml"}
    assert not names & {"fastecdsa", "coincurve", "aioquic", "pylsqpack", "miniupnpc", "lru-dict"}


@pytest.mark.long
def test_nodes_need_exactly_the_listed_dependencies_of_libp2p():
    installed = {"error-aggregator", *map(name_of, select(["node", "libp2p"]))}
    modules = packages_distributions()
    absent = [
        module
        for module, packages in modules.items()
        if installed.isdisjoint(map(name_of, packages)) and module not in sys.stdlib_module_names
    ]
    assert {"pytest", "zeroconf"} <= set(absent)
    done = subprocess.run(
        [sys.executable, "-c", MEET, *absent], cwd=ROOT, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    loaded = {name_of(each) for module in done.stdout.split() for each in modules.get(module, ())}
    only_for_libp2p = read_requirements_of_libp2p().keys() & read_extra().keys() - {
        "httpx"
    }  # The CLI uses httpx.
    assert only_for_libp2p <= loaded


def read_extra():
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    return {name_of(each): Requirement(each) for each in extras["node"]}


def read_requirements_of_libp2p():
    return {name_of(each): Requirement(each) for each in requires("libp2p") if "extra ==" not in each}


def test_extra_allows_no_version_that_libp2p_refuses():
    """Pip does not see the requirements of libp2p."""
    ours, theirs = read_extra(), read_requirements_of_libp2p()
    assert {"noiseprotocol", "protobuf"} <= ours.keys() & theirs.keys()
    for name in ours.keys() & theirs.keys():
        bounds = {each.operator: Version(each.version) for each in ours[name].specifier}
        assert bounds[">="] in theirs[name].specifier, name
        for limit in (each for each in theirs[name].specifier if each.operator != ">="):
            assert bounds[limit.operator] <= Version(limit.version), name


def test_key_of_an_unused_type_is_refused():
    key = crypto_pb2.PublicKey(key_type=crypto_pb2.Secp256k1, data=b"\2" * 33)
    with pytest.raises(NotImplementedError, match="secp256k1 keys are not accepted"):
        deserialize_public_key(key.SerializeToString())
