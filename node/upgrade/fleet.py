"""The fleet file, address book and port of f80939c. Files are translated when read, and saved with the next change."""

from typing import Any

import msgspec
from msgspec.structs import replace

from aggregator.cluster.invitation import NETWORK_KEY, NetworkKey, Succession, trust_successors
from aggregator.cluster.membership import unsigned
from node.config import Config, Loaded
from node.config.values import ListenAddress
from node.identity import verify_key

PORT = 4001


class _NetworkKey(msgspec.Struct, array_like=True):
    generation: int
    secret: bytes
    made: float
    until: float
    fleet: bytes
    signature: bytes


class _Keys(msgspec.Struct):
    id: bytes
    network_keys: list[_NetworkKey]
    successions: list[Succession] = []


def upgrade_fleet_file(data: bytes) -> bytes:
    """The content of a fleet file in today's form. Raises ValueError if it is damaged.

    Only the newest network key stays, because f80939c used each key at once. Its sig covers the old layout, and most
    machines cannot make another. So it is checked here and left out, and `aggregator invite` signs the key again.
    """
    fields = msgspec.json.decode(data, type=dict[str, Any])
    if fields.get("version") != 2:
        return data
    old = msgspec.json.decode(data, type=_Keys)
    verify = trust_successors(old.id, old.successions, verify_key)
    if not all(verify(old.id, NETWORK_KEY + unsigned(key), key.signature) for key in old.network_keys):
        raise msgspec.ValidationError("a network key is not signed with this fleet's key")
    keys = [NetworkKey(key.generation, key.made, key.secret) for key in old.network_keys[:1]]
    return msgspec.json.encode(fields | {"network_keys": keys, "port": PORT})


def upgrade_address_book(content: Any) -> Any:
    match content:
        case {"peers": rows}:
            return rows
        case _:
            return content


def keep_port(loaded: Loaded, port: int) -> Config:
    """The settings with the fleet file's `port` as the default, because other machines and firewalls expect it."""
    config = loaded.config
    if not port or loaded.sources["network.listen"] != "default":
        return config
    listen = (ListenAddress(f"/ip4/0.0.0.0/tcp/{port}"),)
    return replace(config, network=replace(config.network, listen=listen))
