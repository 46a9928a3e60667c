"""The membership and the network keys of a light node. Receipts change both."""

from collections.abc import Sequence
from pathlib import Path

import structlog
import trio
from msgspec.structs import replace

from aggregator.base.text import rfc3339
from aggregator.cluster.invitation import merge_keys
from aggregator.cluster.light.messages import Receipt
from aggregator.cluster.light.proof import mark_light, proves_full_member
from aggregator.cluster.membership import FLEET_KEY, Member, Roster
from aggregator.counts.page import Page, message_to_sign
from node.cluster import fleet_file
from node.cluster.fleet_file import FleetFile
from node.identity import Identity, IdentityError, verify

log = structlog.get_logger("light")

PROVED = 256  # full nodes; with more, all must prove themselves again


class Credentials:
    def __init__(self, directory: Path, identity: Identity, file: FleetFile) -> None:
        self.identity = identity
        self.file = self._saved = file
        self.proved: set[str] = set()  # peer ids of full members
        self._directory = directory

    def sign(self, stored: Page) -> Page:
        page = Page(mark_light(stored.key), stored.sequence, stored.body)
        return replace(
            page, signature=self.identity.sign(message_to_sign(page, self.file.id, self.file.length))
        )

    def check_full_member(self, peer: str, path: Sequence[Member]) -> bool:
        if not proves_full_member(peer, path, Roster(self.file.id, self.file.verify_key, verify)):
            return False
        if len(self.proved) >= PROVED:
            self.proved.clear()
        self.proved.add(peer)
        return True

    def on_receipt(self, receipt: Receipt) -> None:
        """Take over what is genuine, and ignore the rest."""
        file = self.file
        unknown = set(receipt.network_keys).difference(file.network_keys)
        keys = merge_keys(
            file.network_keys, (key for key in unknown if key.is_genuine(file.id, file.verify_key))
        )
        if keys[0] != file.network_keys[0]:
            log.info("new network key", generation=keys[0].generation, starts=rfc3339(keys[0].starts))
        self.file = replace(file, network_keys=keys)
        if (
            receipt.member
            and receipt.member != file.member
            and self._is_valid(receipt.member, receipt.path)
        ):
            self.file = replace(self.file, member=receipt.member, path=receipt.path)
            log.info("admitted to the fleet", fleet=file.name, voucher=receipt.member.voucher)

    def _is_valid(self, member: Member, path: Sequence[Member]) -> bool:
        return (
            bool(member.signature)
            and (member.peer, member.invitation) == (self.file.member.peer, self.file.member.invitation)
            and replace(self.file, member=member).why_not() is None
            and (member.voucher == FLEET_KEY or self.check_full_member(member.voucher, path))
        )

    async def save(self) -> None:
        """Write the changes to the fleet file. After a failure, the next `save` tries again."""
        if (file := self.file) == self._saved:
            return
        try:
            await trio.to_thread.run_sync(self._write, file)
        except IdentityError as error:
            log.error("could not save the membership and the network keys", reason=str(error))
        else:
            self._saved = file

    def _write(self, file: FleetFile) -> None:
        found = fleet_file.read(self._directory / fleet_file.NAME)
        if found and found.member == self._saved.member:  # else `aggregator join` has replaced it
            keys = merge_keys(found.network_keys, file.network_keys)
            fleet_file.save(
                self._directory, replace(found, member=file.member, path=file.path, network_keys=keys)
            )
