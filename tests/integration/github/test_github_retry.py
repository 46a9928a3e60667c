"""Only reads are repeated after a failure."""

import math
import ssl
import threading
from pathlib import Path
from typing import Any

import pytest
import trio
import trio.lowlevel
import trio.testing
from github import Github

from aggregator.base.reason import Reason
from aggregator.github.calls import ListIssues, ReadRights
from aggregator.github.failures import NotSent, Unsure
from node.clock import SystemClock
from node.github.access import GitHub
from node.github.client import GitHubClient
from node.github.errors import Elsewhere
from tests.integration.scripted import GARBAGE, REPOSITORY, answer, certificate, client_of, scripted

GOOD = answer(200, '{"number": 1}')
AWAY = answer(502, '{"message": "Server Error"}')


def post(g: Github) -> Any:
    return g.requester.requestJsonAndCheck("POST", "/repos/acme/shop/issues", input={"title": "t"})[1]


def patch(g: Github) -> Any:
    return g.requester.requestJsonAndCheck("PATCH", "/repos/acme/shop/issues/1", input={"title": "t"})[1]


def get(g: Github) -> Any:
    return g.requester.requestJsonAndCheck("GET", "/repos/acme/shop/issues/1")[1]


async def write(client: GitHubClient, what: Any) -> Any:
    return await client.write("test", what)


@pytest.mark.parametrize("what", [post, patch])
async def test_write_with_a_lost_answer_is_sent_once_and_unsure(what: Any) -> None:
    async with scripted(lambda _: None) as server:
        client = client_of(server.url)
        with pytest.raises(Unsure):
            await write(client, what)
        client.close()
        assert len(server.asked) == 1


async def test_a_write_over_tls_that_breaks_before_the_answer_is_sent_once_and_unsure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pem = certificate(tmp_path)
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(pem))
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(pem)
    async with scripted(lambda _: GARBAGE, context) as server:
        client = client_of(server.url)
        with pytest.raises(Unsure):
            await write(client, post)
        client.close()
        assert server.asked == ["POST /repos/acme/shop/issues"]


@pytest.mark.long
async def test_write_to_a_server_with_a_wrong_certificate_counts_as_not_sent(tmp_path: Path) -> None:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(certificate(tmp_path))
    async with scripted(lambda _: GOOD, context) as server:
        client = client_of(server.url)
        with pytest.raises(NotSent):
            await write(client, post)
        client.close()
        assert server.asked == []


@pytest.mark.long
@pytest.mark.parametrize("status", [500, 502, 503, 504])
async def test_a_write_answered_with_a_server_error_is_sent_once_and_unsure(status: int) -> None:
    async with scripted(
        lambda _: answer(status, '{"message": "Server Error"}', Retry_After="1")
    ) as server:
        client = client_of(server.url)
        with pytest.raises(Unsure):
            await write(client, post)
        client.close()
        assert server.count("POST") == 1


async def test_a_write_answered_with_half_a_body_is_unsure() -> None:
    async with scripted(lambda _: answer(201, '{"number": 1')) as server:
        client = client_of(server.url)
        with pytest.raises(Unsure):
            await write(client, post)
        client.close()
        assert server.count("POST") == 1


async def test_a_read_is_tried_again_until_it_succeeds() -> None:
    replies = iter([None, AWAY, GOOD])
    async with scripted(lambda _: next(replies)) as server:
        client = client_of(server.url)
        assert (await client.read(get))["number"] == 1
        client.close()
        assert server.count("GET") == 3


async def test_read_that_always_fails_is_given_up() -> None:
    async with scripted(lambda _: AWAY) as server:
        client = client_of(server.url)
        with pytest.raises(NotSent) as caught:
            await client.read(get)
        client.close()
        assert caught.value.reason is Reason.GITHUB_AWAY
        assert server.count("GET") == 4


async def test_refused_connection_counts_as_not_sent() -> None:
    async with scripted(lambda _: GOOD) as server:
        url = server.url
    client = client_of(url)
    with pytest.raises(NotSent):
        await write(client, post)
    client.close()


@pytest.mark.long
@pytest.mark.parametrize("status", [301, 307, 308])
@pytest.mark.parametrize("method", ["read", "write"])
async def test_redirect_is_reported_and_not_followed(status: int, method: str) -> None:
    async with scripted(lambda _: answer(status, "{}", Location="/repositories/1/issues")) as server:
        client = client_of(server.url)
        with pytest.raises(Elsewhere):
            await (client.read(get) if method == "read" else write(client, post))
        client.close()
        assert len(server.asked) == 1


async def test_rate_limit_is_reported_at_once_and_blocks_all_requests() -> None:
    limited = answer(403, '{"message": "You have exceeded a secondary rate limit."}', Retry_After="30")
    async with scripted(lambda _: limited) as server:
        client = client_of(server.url)
        with pytest.raises(NotSent) as first:
            await client.read(get)
        with pytest.raises(NotSent) as second:
            await write(client, post)
        client.close()
        assert first.value.reason is second.value.reason is Reason.RATE_LIMITED
        assert first.value.retry_after == 30.0
        assert 0 < second.value.retry_after <= 30.0
        assert len(server.asked) == 1


async def test_cancelled_task_waits_for_its_running_write() -> None:
    scopes: list[trio.CancelScope] = []

    def stop(_: str) -> bytes:
        scopes[0].cancel()
        return GOOD

    async with scripted(stop) as server:
        client = client_of(server.url)
        with trio.move_on_after(math.inf) as scope:
            scopes.append(scope)
            await write(client, post)
            await trio.lowlevel.checkpoint()
        client.close()
        assert scope.cancelled_caught
        assert client.statistics.writes == {("test", "done"): 1}


async def test_write_that_waits_too_long_is_not_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("node.github.client.START", 0.05)
    held = threading.Event()

    def slow(_: Github) -> bool:
        return held.wait(120.0)

    async with scripted(lambda _: GOOD) as server, trio.open_nursery() as nursery:
        client = client_of(server.url)
        nursery.start_soon(client.read, slow)
        await trio.testing.wait_all_tasks_blocked()
        with pytest.raises(NotSent):
            await write(client, post)
        held.set()
        assert server.asked == []
    client.close()


async def test_cancelled_task_leaves_its_running_read_and_the_next_call_waits_for_it() -> None:
    scopes: list[trio.CancelScope] = []

    def stop(_: str) -> bytes:
        if len(server.asked) == 1:
            scopes[0].cancel()
        return GOOD

    async with scripted(stop) as server:
        client = client_of(server.url)
        with trio.move_on_after(math.inf) as scope:
            scopes.append(scope)
            await client.read(get)
        assert scope.cancelled_caught
        assert (await client.read(get))["number"] == 1
        client.close()
        assert server.count("GET") == 2


async def test_writes_are_counted_by_their_result() -> None:
    replies = iter([GOOD, None, answer(422, '{"message": "Validation Failed"}')])
    async with scripted(lambda _: next(replies)) as server:
        client = client_of(server.url)
        await write(client, post)
        with pytest.raises(Unsure):
            await write(client, post)
        with pytest.raises(Exception, match="Validation Failed"):
            await write(client, post)
        client.close()
    assert client.statistics.writes == {
        ("test", result): 1 for result in ("done", "GITHUB_AWAY", "REJECTED")
    }
    assert client.statistics.failures == {"unsure": 1, "rejected": 1}


async def test_a_list_of_a_renamed_repository_is_never_read_without_its_query() -> None:
    repository = '{"id": 7, "full_name": "acme/shop", "private": true, "url": "URL/repos/acme/shop"}'

    def say(line: str) -> bytes:
        if "/issues" in line:
            return answer(301, "{}", Location=f"{server.url}/repositories/7/issues")
        return answer(200, repository.replace("URL", server.url))

    async with scripted(say) as server:
        client = client_of(server.url)
        with pytest.raises(Elsewhere):
            await GitHub(client, SystemClock()).perform(ListIssues("acme/shop"))
        client.close()
        assert not [line for line in server.asked if line.startswith("GET /repositories")]


async def test_rights_in_an_unreadable_answer_are_a_failure_that_does_not_stop_the_node() -> None:
    def say(line: str) -> bytes:
        return answer(
            200, "<html>Maintenance</html>" if "/collaborators/" in line else REPOSITORY % server.url
        )

    async with scripted(say) as server:
        client = client_of(server.url)
        with pytest.raises(NotSent):
            await GitHub(client, SystemClock()).perform(ReadRights("acme/shop", "eve"))
        client.close()
