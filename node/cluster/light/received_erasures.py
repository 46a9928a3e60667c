"""The orders to erase that a light node gets in its calls.

These orders let the thief of a light node learn when an error or service was erased, if the thief knows its name.
"""

from aggregator.state.erasures import ErasureOffer
from node.store.eraser import Eraser


class ReceivedErasures:
    def __init__(self, eraser: Eraser) -> None:
        self.tag = eraser.erasures.offer.tag  # of the last offer
        self._eraser = eraser

    async def on_offer(self, offer: ErasureOffer) -> None:
        """The call waits, so that it sends no erased sample, and so that a node obeys also in its last call."""
        self._eraser.add(offer.cutoffs)
        self.tag = offer.tag
        await self._eraser.finish()
