"""The slow tile of releases must not delay the pages."""

import httpx
import trio
from trio.testing import wait_all_tasks_blocked

from node.api.client import Client
from node.api.schemas.releases import ReleaseList
from node.web.access import Access
from node.web.app import THREADS, web_application

ACCESS = Access(b"key", "http://localhost")


async def _get(application, path, has_left):
    """Request a path as a visitor who disconnects when the event `has_left` is set."""

    async def receive():
        await has_left.wait()
        return {"type": "http.disconnect"}

    transport = httpx.ASGITransport(lambda scope, _, send: application(scope, receive, send))
    cookies = {ACCESS.cookie: ACCESS.secret("read")}
    async with httpx.AsyncClient(transport=transport, cookies=cookies) as client:
        return await client.get(ACCESS.origin + path)


async def test_waiting_tiles_block_no_page_and_are_dropped_when_their_visitors_leave(
    tmp_path, monkeypatch
):
    asked, may_answer, has_left = [], trio.Event(), trio.Event()
    token = trio.lowlevel.current_trio_token()

    def releases(_, wanted):
        asked.append(wanted.service)
        trio.from_thread.run(may_answer.wait, trio_token=token)
        return ReleaseList([], [])

    monkeypatch.setattr(Client, "releases", releases)
    application = web_application(Client(tmp_path / "control.sock"), ACCESS)
    with trio.fail_after(60):
        async with trio.open_nursery() as visitors:
            for number in range(2 * THREADS):
                visitors.start_soon(_get, application, f"/latest-releases?service=s{number}", has_left)
                await wait_all_tasks_blocked()
            assert (await _get(application, "/no-such-page", trio.Event())).status_code == 404
            has_left.set()
        may_answer.set()
        tile = await _get(application, "/latest-releases?service=last", trio.Event())
    assert tile.status_code == 200
    assert asked == ["s0", "last"]
