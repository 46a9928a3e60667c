"""The commit that a tag or a branch points at."""

from urllib.parse import quote

from aggregator.ci.calls import ReadRef
from aggregator.github.failures import Rejected
from node.github.client import get
from node.github.repository import Session


async def read_ref(session: Session, call: ReadRef) -> str:
    repository = await session.readable(call.repository)

    async def read_target(path: str) -> dict[str, str]:
        return await session.client.read(lambda g: get(g, f"{repository.url}/git/{path}")["object"])

    try:
        target = await read_target(f"ref/{quote(call.ref)}")
        if target["type"] == "tag":  # an annotated one
            target = await read_target(f"tags/{target['sha']}")
    except Rejected:
        return ""
    return target["sha"]
