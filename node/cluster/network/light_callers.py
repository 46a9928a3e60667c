"""The answering side of calls. Callers have places of their own, and the swarm never hears of them.

A caller that finds no place learns so before the handshake, which is the costly part. A call holds one frame at a
time, and ends when the caller is silent or stays for too long.
"""

from contextlib import suppress

import trio
from libp2p.abc import IRawConnection, ISecureConn, ISecureTransport
from libp2p.io.exceptions import IOException

from node.cluster.network.call import HAS_PLACE, IS_BUSY, PROTOCOL
from node.cluster.network.frames import Handler, read_frame
from node.cluster.network.requests import answer_question
from node.cluster.network.settings import NetworkStatistics, describe

PLACES = 128
HANDSHAKE_SECONDS = 15.0
REQUEST_SECONDS = 30.0  # until the next request has arrived completely
CALL_SECONDS = 120.0


class LightCallers:
    """Outlives the stack."""

    def __init__(self, statistics: NetworkStatistics) -> None:
        self.calls = 0  # places that are taken
        self._statistics = statistics
        self._handler: Handler | None = None

    def set_handler(self, handler: Handler) -> None:
        self._handler = handler

    def protocols(self) -> list[str]:
        return [PROTOCOL] if self._handler else []

    async def serve(self, connection: IRawConnection, noise: ISecureTransport) -> None:
        """Answer a caller that has selected the protocol, until the call ends. Does not close the connection."""
        remote = connection.get_remote_address()
        if self.calls >= PLACES or not self._handler:
            self._statistics.reject("too many calls", f"from {remote}")
            with suppress(IOException):
                await connection.write(IS_BUSY)
            return
        self.calls += 1
        try:
            with trio.fail_after(CALL_SECONDS), suppress(IOException):  # the caller hangs up
                with trio.fail_after(HANDSHAKE_SECONDS):
                    await connection.write(HAS_PLACE)
                    session = await noise.secure_inbound(connection)
                await _answer_requests(session, self._handler)
        except Exception as error:
            # The library raises whatever the network and the peer make of it.
            self._statistics.reject("bad call", f"from {remote}: {describe(error)}")
        finally:
            self.calls -= 1


async def _answer_requests(session: ISecureConn, handler: Handler) -> None:
    peer_id = str(session.get_remote_peer())
    while True:
        with trio.fail_after(REQUEST_SECONDS):
            _, request = await read_frame(session)
        await answer_question(session, peer_id, PROTOCOL, handler, request)
