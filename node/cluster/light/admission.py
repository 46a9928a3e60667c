"""A light machine joins with an empty delivery. The same call tells a member whether the fleet still accepts it."""

import random
import time
from contextlib import suppress

import trio
from msgspec.structs import replace

from aggregator.cluster.invitation import merge_keys
from aggregator.cluster.light.messages import (
    Busy,
    Deliver,
    Identified,
    Identify,
    LightAnswer,
    Receipt,
    Rejected,
    pack,
    read_answer,
)
from aggregator.cluster.light.proof import LightProof, proves_full_member
from aggregator.cluster.messages import BadAnswer
from node.cluster import NetworkError
from node.cluster.fleet_file import FleetFile
from node.cluster.join import RETRIES, TEST_SECONDS, UNPROVED, Tested, explain_refusal
from node.cluster.network.call import open_call
from node.config.values import is_seed
from node.identity import Identity, IdentityError

HEAD_START = 0.2  # seconds until the next address is called, too


async def call_full_nodes(file: FleetFile, node: Identity) -> tuple[FleetFile, list[Tested]]:
    """Call the seeds until one accepts this node. Raises `IdentityError` if one refuses it.

    Returns `file` with the news of that call, and the addresses whose calls had ended by then.
    """
    tested: dict[str, Tested] = {}
    verdicts: list[FleetFile | IdentityError] = []

    async def call(address: str, failed: trio.Event) -> None:
        with suppress(NetworkError):
            for _ in range(1 + RETRIES):
                if verdict := await call_once(address):
                    verdicts.append(verdict)
                    nursery.cancel_scope.cancel()
                await trio.sleep(random.uniform(0.5, 1.5))  # noqa: S311
        failed.set()

    async def call_once(address: str) -> FleetFile | IdentityError | None:
        try:
            answer = await _deliver_nothing(address, file, node)
        except NetworkError as error:
            tested.setdefault(address, Tested(address, False, str(error)))
            raise
        tested[address] = Tested(address, True, "")
        if isinstance(answer, Rejected):
            return explain_refusal(answer.reason, light=True)
        return _apply_receipt(file, answer) if isinstance(answer, Receipt) else None

    async with trio.open_nursery() as nursery:
        for address in file.seeds:
            failed = trio.Event()
            nursery.start_soon(call, address, failed)
            with trio.move_on_after(HEAD_START):
                await failed.wait()
    verdict = verdicts[0] if verdicts else file
    if isinstance(verdict, IdentityError):
        raise verdict
    return verdict, [tested[each] for each in file.seeds if each in tested]


async def _deliver_nothing(address: str, file: FleetFile, node: Identity) -> LightAnswer:
    """The answer of a full member. Raises `NetworkError`."""
    async with open_call(address, file.psk(time.time()), node.private_bytes(), TEST_SECONDS) as call:
        with suppress(BadAnswer):
            answer = read_answer(await call.ask(pack(Identify()), TEST_SECONDS))
            if isinstance(answer, Identified) and proves_full_member(
                call.peer, answer.path, file.roster()
            ):
                request = Deliver(LightProof(file.member), file.path)
                return read_answer(await call.ask(pack(request), TEST_SECONDS))
            if isinstance(answer, Busy):
                return answer
    raise NetworkError(f"{address} {UNPROVED}")


def _apply_receipt(file: FleetFile, receipt: Receipt) -> FleetFile | None:
    """None unless this node then has a valid membership."""
    if receipt.member and receipt.member.admission == file.member.admission:
        file = replace(file, member=receipt.member, path=receipt.path)
    if not file.member.signature or file.why_not():
        return None
    keys = [key for key in receipt.network_keys if key.is_genuine(file.id, file.verify_key)]
    seeds = dict.fromkeys([*file.seeds, *filter(is_seed, receipt.addresses)])
    return replace(file, network_keys=merge_keys(file.network_keys, keys), seeds=list(seeds))
