"""The sandbox's only way out. Every server here is a mock on loopback, and no name is ever looked up in DNS."""

import base64
import re
import ssl
import subprocess
from contextlib import asynccontextmanager
from functools import partial

import pytest
import trio
from msgspec.structs import replace
from trio.testing import wait_all_tasks_blocked

from aggregator.pulls.checks.judge import why_wrong
from aggregator.pulls.fix import script
from aggregator.pulls.fixers.engine import engine_fix
from aggregator.pulls.network.advice import ENGINE_HAS_IGNORED_NODE
from node import sandbox
from node.config.values import Secret
from node.sandbox.network import gateway as gateway_module
from node.sandbox.network import models
from node.sandbox.network.gateway import Gateway, Network
from node.sandbox.network.models import ModelServer
from node.sandbox.network.resolver import Resolver
from tests.integration.pulls.test_sandbox import repository
from tests.needs import needs_sandbox
from tests.unit.pulls.fixers.test_engine_fix import RECORD

KEY = "key-of-the-model"
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
TUNNEL = b"HTTP/1.1 200 OK\r\n\r\n"
ASK = "POST /model/chat/completions HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer none\r\nContent-Length: 2\r\n\r\n{}"


@pytest.fixture(autouse=True)
def no_dns(monkeypatch):
    async def resolve(_, host):
        return ["127.0.0.1"] if host in ("127.0.0.1", "localhost", "rebound.test") else []

    monkeypatch.setattr(Resolver, "resolve", resolve)


async def start_mock(nursery, answer=OK, tls=None):
    """It answers each request, or stays silent if `answer` is None. Returns its port, and all that it has received."""
    received = []

    async def handle(stream):
        stream = trio.SSLStream(stream, tls, server_side=True, https_compatible=True) if tls else stream
        data = b""
        try:
            async for part in stream:
                data += part
                if answer is not None and is_complete(data):
                    received.append(data.decode())
                    await stream.send_all(answer)
                    return
        except trio.BrokenResourceError:
            return
        received.extend([data.decode()] if data else [])

    (listener,) = await nursery.start(partial(trio.serve_tcp, handle, 0, host="127.0.0.1"))
    return listener.socket.getsockname()[1], received


def is_complete(request):
    head, separator, body = request.partition(b"\r\n\r\n")
    length = re.search(rb"(?i)content-length: (\d+)", head)
    return separator and len(body) >= (int(length[1]) if length else 0)


def respond(status, body=""):
    return f"HTTP/1.1 {status} X\r\nRetry-After: 7\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


@asynccontextmanager
async def open_gateway(hosts=(), url="", **variables):
    """Yields a function that sends a request, and returns the connection."""
    gateway = Gateway(
        Network(hosts, {"model": ModelServer(url, Secret(KEY))}, {"BASE_URL": "/model"}), variables
    )
    (listener,) = await trio.open_tcp_listeners(0, host="127.0.0.1")

    async def send(request):
        stream = await trio.open_tcp_stream(*listener.socket.getsockname())
        await stream.send_all(request.encode())
        return stream

    send.gateway = gateway
    async with listener, gateway.serve({listener: None}):
        yield send


async def ask(send, request):
    """The whole response. A response with a body ends with that body, and a tunnel when its server closes it."""
    data = b""
    async with await send(request) as stream:
        async for part in stream:
            data += part
            if b"Content-Length" in data and is_complete(data):
                break
    return data.decode()


def get(url):
    return f"GET {url} HTTP/1.1\r\nHost: other\r\n\r\n"


def connect(server):
    return f"CONNECT {server} HTTP/1.0\r\n\r\n"


async def test_only_a_named_server_on_this_machine_is_reached(nursery):
    (named, asked), (other, unasked) = await start_mock(nursery), await start_mock(nursery)
    async with open_gateway(PIP_INDEX_URL=f"http://127.0.0.1:{named}/simple") as send:
        assert (await ask(send, get(f"http://127.0.0.1:{named}/a?b"))).endswith("ok")
        assert (await ask(send, connect(f"127.0.0.1:{named}") + get("/c"))).endswith("ok")
        for server in (
            f"127.0.0.1:{other}",
            f"localhost:{named}",
            "rebound.test:443",
            "rebound.test:80",
        ):
            for request in (get(f"http://{server}/"), connect(server)):
                refusal = await ask(send, request)
                assert refusal.startswith(
                    f"HTTP/1.1 403 the sandbox may not reach {server}: add it to pulls.hosts"
                )
    assert asked[0].startswith(f"GET /a?b HTTP/1.1\r\nHost: 127.0.0.1:{named}\r\n")
    assert (len(asked), unasked) == (2, [])


async def test_address_of_the_model_names_no_server_but_another_variable_of_an_agent_does(nursery):
    (model, _), (tools, _) = await start_mock(nursery), await start_mock(nursery)
    urls = {"AGENT_MODEL_URL": f"http://127.0.0.1:{model}", "AGENT_TOOLS": f"http://127.0.0.1:{tools}"}
    async with open_gateway(**urls) as send:
        assert [(await ask(send, get(url)))[9:12] for url in urls.values()] == ["403", "200"]


async def test_outgoing_proxy_gets_its_password_and_only_the_request_that_was_judged(nursery):
    port, received = await start_mock(nursery)
    async with open_gateway(["index.test:80"], ALL_PROXY=f"http://ann:p%40ss@127.0.0.1:{port}") as send:
        assert (await ask(send, get("http://index.test/a") + get("http://localhost/second"))).endswith(
            "ok"
        )
        assert " 403 " in await ask(send, connect(f"127.0.0.1:{port}"))
    (request,) = received
    assert request.startswith("GET http://index.test/a HTTP/1.1\r\nHost: index.test\r\n")
    assert f"Proxy-Authorization: Basic {base64.b64encode(b'ann:p@ss').decode()}\r\n" in request
    assert "second" not in request


async def test_sandbox_cannot_talk_to_an_outgoing_proxy_that_refuses_a_tunnel(nursery):
    port, received = await start_mock(nursery, respond(407))
    async with open_gateway(HTTPS_PROXY=f"127.0.0.1:{port}") as send:
        answer = await ask(send, connect("mirror.test:443") + get("http://localhost/second"))
    assert answer.startswith(
        "HTTP/1.1 502 mirror.test:443 cannot be reached (the outgoing proxy answers 407)"
    )
    assert received == ["CONNECT mirror.test:443 HTTP/1.1\r\nHost: mirror.test:443\r\n\r\n"]


async def test_first_request_to_the_model_closes_the_private_network(nursery):
    (proxy, _), (model, _) = await start_mock(nursery, TUNNEL), await start_mock(nursery)
    async with open_gateway(url=f"http://localhost:{model}", HTTPS_PROXY=f"127.0.0.1:{proxy}") as send:
        assert " 200 " in await ask(send, connect("mirror.test:443"))
        await ask(send, ASK)
        assert " 200 " in await ask(send, connect("mirror.test:443"))
        assert " 403 " in await ask(send, connect("vault.test:443"))


async def test_key_is_added_only_to_requests_for_answers_and_removed_from_a_refusal(nursery):
    port, received = await start_mock(nursery, respond(401, f"{KEY} is wrong"))
    async with open_gateway(url=f"http://127.0.0.1:{port}/v1/") as send:
        refusal = await ask(send, ASK)
        await ask(send, ASK.replace("Authorization: Bearer", "X-Api-Key:"))
        await ask(
            send,
            ASK.replace("none", "own-key").replace("chat/completions", "openai/deployments/a/responses"),
        )
        for path in (
            "/model/files",
            "/model/api/delete",
            "/model/responses/../files",
            "/other/responses",
        ):
            assert " 404 " in await ask(send, ASK.replace("/model/chat/completions", path))
        assert " 426 " in await ask(send, get("/model/responses"))
        assert " 403 " in await ask(send, get(f"http://127.0.0.1:{port}/v1/files"))
    assert refusal.startswith("HTTP/1.1 401 \r\nRetry-After: 7\r\n")
    assert refusal.endswith("[key] is wrong")
    first, second, third = received
    assert first.startswith("POST /v1/chat/completions ")
    assert (f"authorization: Bearer {KEY}\r\n" in first, f"x-api-key: {KEY}\r\n" in second) == (
        True,
        True,
    )
    assert "none" not in first + second
    assert ("Bearer own-key" in third, KEY in third) == (True, False)


@pytest.mark.parametrize(
    ("answer", "is_prompt", "status"),
    [
        (respond(502), True, "503"),
        (respond(502), False, "502"),
        (respond(521), True, "503"),
        (respond(500, "OpenAIException - Connection error."), True, "503"),
        (respond(500, "Context size has been exceeded."), True, "500"),
        (respond(504), True, "504"),
        (respond(308), True, "400"),
        (b"", True, "503"),
        (b"", False, ""),
    ],
)
async def test_prompt_failure_of_a_proxy_means_that_the_model_is_away(
    nursery, monkeypatch, answer, is_prompt, status
):
    monkeypatch.setattr(models, "_PROMPT_SECONDS", 1e9 if is_prompt else -1)
    port, _ = await start_mock(nursery, answer)
    async with open_gateway(url=f"http://127.0.0.1:{port}") as send:
        assert (await ask(send, ASK))[9:12] == status


async def test_large_request_to_a_model_that_is_off_gets_the_reason():
    large = ASK.replace("Length: 2", "Length: 20000000").replace("{}", "a" * 20_000_000)
    with trio.socket.socket() as closed:
        await closed.bind(("127.0.0.1", 0))
        async with open_gateway(url=f"http://127.0.0.1:{closed.getsockname()[1]}") as send:
            assert "503 the model cannot be reached (Connection refused)" in await ask(send, large)


async def test_key_is_sent_only_to_a_server_with_a_trusted_certificate(nursery, tmp_path):
    certificate, key = tmp_path / "certificate", tmp_path / "key"
    words = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=a -addext subjectAltName=DNS:localhost"
    await trio.run_process(
        [*words.split(), "-out", certificate, "-keyout", key], stderr=subprocess.DEVNULL
    )
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    port, received = await start_mock(nursery, tls=tls)
    async with open_gateway(url=f"https://localhost:{port}") as send:
        assert "(TLS failed: self-signed certificate)" in await ask(send, ASK)
    async with open_gateway(url=f"https://localhost:{port}", SSL_CERT_FILE=str(certificate)) as send:
        assert (await ask(send, ASK)).endswith("ok")
    assert len(received) == 1


async def test_further_connections_wait_until_a_client_gives_up(nursery, monkeypatch):
    monkeypatch.setattr(gateway_module, "CONNECTIONS", 2)
    port, abandoned = await start_mock(nursery, None)
    async with open_gateway(url=f"http://127.0.0.1:{port}") as send:
        async with await send(ASK) as patient, await send("GET"), await send(get("/x")) as waiting:
            await wait_all_tasks_blocked()
            assert not waiting.socket.is_readable()
            await patient.send_eof()
            assert b" 404 " in await waiting.receive_some()
        while not abandoned:  # noqa: ASYNC110
            await trio.sleep(0.01)


async def test_engine_is_blamed_only_for_obstacles_if_it_has_not_asked_its_model(nursery):
    (proxy, _), (model, _) = await start_mock(nursery, respond(407)), await start_mock(nursery)
    async with open_gateway(url=f"http://localhost:{model}", HTTPS_PROXY=f"127.0.0.1:{proxy}") as send:
        gateway, noted = (
            send.gateway,
            ["mirror.test:443 cannot be reached (the outgoing proxy answers 407)"],
        )
        await ask(send, connect("mirror.test:443"))
        for requests, added in (([ASK], []), ([], [ENGINE_HAS_IGNORED_NODE])):
            gateway.on_engine_start(is_trusted=False)
            for request in (connect("telemetry.test:443"), *requests):
                await ask(send, request)
            gateway.on_engine_end(has_failed=True)
            assert gateway.obstacles == noted + added


VISIT = """\
import http.client, os, socket, sys, urllib.parse
proxy = urllib.parse.urlsplit(os.environ["https_proxy"])
for each in sys.argv[1:]:
    host, port = each.split(":")
    direct = host == "localhost"
    connection = http.client.HTTPConnection(*((host, int(port)) if direct else (proxy.hostname, proxy.port)))
    direct or connection.set_tunnel(host, int(port))
    try:
        connection.connect()
        print(each, "open")
    except OSError:
        print(each, "closed")
"""


@needs_sandbox
async def test_engine_reaches_only_named_servers_and_hosts_that_the_check_has_reached(nursery, tmp_path):
    (proxy, _), (named, _), (service, _) = [await start_mock(nursery, TUNNEL) for _ in range(3)]
    servers = [
        "mirror.test:443",
        "vault.test:443",
        *(f"localhost:{each}" for each in (named, service, proxy)),
    ]
    engine = script(
        "", f'python3 visit.py {" ".join(servers)} >"$TMPDIR/explanation"', "! env | grep hunter2"
    )
    with trio.socket.socket() as unused:
        await unused.bind(("127.0.0.1", 0))
        own = unused.getsockname()[1]
        serve = f"python3 -c 'import socket; socket.create_server((\"127.0.0.1\", {own}))'"
        fix = engine_fix(engine, script("", "python3 visit.py mirror.test:443", serve), RECORD)
        variables = {
            "HTTPS_PROXY": f"http://ann:hunter2@localhost:{proxy}",
            "APP": f"http://localhost:{own}",
        }
        archive = repository(tmp_path, visit__py=VISIT)
        checked = await sandbox.check(fix, archive, variables, (), Network([f"localhost:{named}"]))
    assert checked.explanation.split()[1::2] == ["open", "closed", "open", "closed", "closed"], checked
    assert not checked.gave_up
    assert why_wrong(checked).endswith(
        "`the sandbox may not reach vault.test:443: add it to pulls.hosts`"
    )

    fix = replace(fix, check=(script("", "python3 visit.py index.test:8443", "false"),))
    checked = await sandbox.check(fix, archive, {}, (), Network())
    assert checked.cannot_run.startswith(
        "the sandbox may not reach index.test:8443: add it to pulls.hosts. "
    )
