"""Finds the workflows that start on pull requests. Only their files say so."""

import base64

import msgspec

from aggregator.base.decoding import decode_text
from aggregator.base.reason import Reason
from aggregator.ci.workflows import is_workflow
from aggregator.github.failures import Rejected
from aggregator.pulls.calls import ListPullWorkflows
from aggregator.pulls.following.statuses import is_for_pulls
from node.github.repository import Session
from node.pulls.github.conditional import poll_page

MOST_WORKFLOWS = 50  # each version of a file takes one request


class WireFile(msgspec.Struct, frozen=True):
    path: str
    sha: str
    type: str


async def list_pull_workflows(session: Session, call: ListPullWorkflows) -> tuple[str, ...]:
    url = (await session.readable(call.repository)).url
    folder = f"{url}/contents/.github/workflows"
    try:
        listed = await poll_page(session, folder, {"ref": call.sha}, _read_folder, final=True)
    except Rejected as failure:
        if failure.reason is not Reason.REPOSITORY_MISSING:  # a 404: there is no such folder
            raise
        return ()
    paths = list[str]()
    for file in listed.items[:MOST_WORKFLOWS]:
        judged = await poll_page(session, f"{url}/git/blobs/{file.sha}", {}, _judge_blob, final=True)
        if any(judged.items):
            paths.append(file.path)
    return tuple(paths)


def _read_folder(text: str) -> list[WireFile]:
    found = msgspec.json.decode(text, type=list[WireFile] | WireFile)
    if isinstance(found, WireFile):  # a link in place of the folder
        return []
    return [each for each in found if each.type == "file" and is_workflow(each.path)]


def _judge_blob(text: str) -> list[bool]:
    content = base64.b64decode(msgspec.json.decode(text)["content"])
    return [is_for_pulls(decode_text(content, "replace"))]
