"""The dialling side of a libp2p connection: network key, multistream-select and Noise.

Importing any part of py-libp2p loads its host, swarm and pubsub, which take 20 MiB. A light node needs none of them.
So this file drives the two cipher libraries that py-libp2p uses. The side that answers is py-libp2p itself.

Methods raise `EOFError` if the peer hangs up, `ValueError` if it sends nonsense, and the errors of trio's streams.
"""

import os
from typing import Any

import base58
import trio
from Crypto.Cipher import Salsa20
from cryptography.exceptions import InvalidTag
from noise.connection import Keypair, NoiseConnection  # pyright: ignore[reportMissingTypeStubs]
from noise.exceptions import NoiseInvalidMessage, NoiseValueError  # pyright: ignore[reportMissingTypeStubs]

from node.identity import KEY_BYTES, PREFIX, Identity, verify_key

HELLO = b"\x13/multistream/1.0.0\n"  # what each side sends first, inside the encryption
NONCE_BYTES = 8
NOISE = "/noise"
PATTERN = b"Noise_XX_25519_ChaChaPoly_SHA256"
SIG_CONTEXT = b"noise-libp2p-static-key:"
SIG_BYTES = 64
# The payload of the handshake is a protobuf. With an Ed25519 key, its two fields always begin with these bytes.
KEY_FIELD, SIG_FIELD = b"\x0a\x24\x08\x01\x12\x20", b"\x12\x40"


class PrivateStream:
    """A connection that is encrypted with the network key. An empty key, as in tests, encrypts nothing."""

    def __init__(self, tcp: trio.abc.Stream, psk: str) -> None:
        self._tcp, self._key = tcp, bytes.fromhex(psk)
        self._sending: Salsa20.Salsa20Cipher | None = None
        self._receiving: Salsa20.Salsa20Cipher | None = None
        self._unread = bytearray()

    async def select(self, protocol: str) -> bool:
        """Begin the connection by proposing a protocol. False: the peer does not know it."""
        name = f"{protocol}\n".encode()
        await self.write(HELLO + len(name).to_bytes(1) + name)
        if await self.read(len(HELLO)) != HELLO:
            raise ValueError("the peer does not use multistream-select")
        (length,) = await self.read(1)
        return await self.read(length) == name

    async def write(self, data: bytes) -> None:
        nonce = b""
        if self._key and not self._sending:
            nonce = os.urandom(NONCE_BYTES)
            self._sending = Salsa20.new(self._key, nonce)
        await self._tcp.send_all(nonce + self._sending.encrypt(data) if self._sending else data)

    async def read(self, count: int) -> bytes:
        """Exactly `count` bytes."""
        if self._key and not self._receiving:
            self._receiving = Salsa20.new(self._key, await self._receive(NONCE_BYTES))
        data = await self._receive(count)
        return self._receiving.decrypt(data) if self._receiving else data

    async def _receive(self, count: int) -> bytes:
        while len(self._unread) < count:
            piece = await self._tcp.receive_some()
            if not piece:
                raise EOFError
            self._unread += piece
        data = bytes(self._unread[:count])
        del self._unread[:count]
        return data


class NoiseStream:
    """A connection on which both sides have proved their peer ids. Call `shake_hands` first."""

    def __init__(self, stream: PrivateStream) -> None:
        self._stream = stream
        self._noise: Any = NoiseConnection.from_name(PATTERN)
        self._unread = b""

    async def shake_hands(self, identity: Identity) -> str:
        """The peer id of the other side."""
        noise = self._noise
        noise.set_keypair_from_private_bytes(Keypair.STATIC, os.urandom(KEY_BYTES))
        noise.set_as_initiator()
        noise.start_handshake()
        keys = noise.noise_protocol.handshake_state
        await self._send(noise.write_message())
        try:
            payload = bytes(noise.read_message(await self._receive()))
        except (InvalidTag, NoiseValueError) as error:
            raise ValueError("the Noise handshake is damaged") from error
        peer = _verify_payload(payload, keys.rs.public_bytes)
        sig = identity.sign(SIG_CONTEXT + keys.s.public_bytes)
        await self._send(noise.write_message(KEY_FIELD + identity.public + SIG_FIELD + sig))
        return peer

    async def write(self, data: bytes) -> None:
        """At most 65,519 bytes."""
        await self._send(self._noise.encrypt(data))

    async def read(self, most: int) -> bytes:
        try:
            data = self._unread or self._noise.decrypt(await self._receive())
        except NoiseInvalidMessage as error:
            raise ValueError("a Noise message is damaged") from error
        self._unread = data[most:]
        return data[:most]

    async def _send(self, message: bytes) -> None:
        await self._stream.write(len(message).to_bytes(2) + message)

    async def _receive(self) -> bytes:
        return await self._stream.read(int.from_bytes(await self._stream.read(2)))


def _verify_payload(payload: bytes, noise_key: bytes) -> str:
    """The peer id that has signed `noise_key`. Further fields of the payload are ignored."""
    rest = payload.removeprefix(KEY_FIELD)
    key, sig = rest[:KEY_BYTES], rest[KEY_BYTES:].removeprefix(SIG_FIELD)[:SIG_BYTES]
    if not verify_key(key, SIG_CONTEXT + noise_key, sig):
        raise ValueError("the peer did not prove its peer id")
    return base58.b58encode(PREFIX + key).decode()
