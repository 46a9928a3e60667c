"""Pass the sandbox's requests on to a language model, and add the model's key, which never enters the sandbox."""

import re
from collections.abc import Mapping
from functools import partial
from typing import NamedTuple

import h11
import trio

from aggregator.pulls.network.proxies import GATEWAY
from node.config.values import Secret
from node.sandbox.network.relay import HttpStream, Refusal, copy_headers, exchange
from node.sandbox.network.upstream import Unreachable, Upstream, write_login

NO_KEY = "none"  # The sandbox gets this key, because a model's client insists on one.
SHORTEST_SECRET = 8  # A shorter value, such as "ollama" or "false", is no secret.
# The sandbox can only ask for answers. It cannot list an account's files, or delete a model from Ollama.
# The path may be empty, because an engine's address may already be the whole endpoint.
_ANSWERS = (
    r"(?:openai/)?(?:v1/|deployments/\w[\w.-]*/)?(?:chat/completions|completions|embeddings|responses(?:/compact)?)",
    r"v1/messages(?:/count_tokens)?",  # Anthropic
    r"models/\w[\w.-]*:generateContent",  # Gemini
    r"api/(?:chat|generate)",  # Ollama
)
_REQUEST = re.compile(rf"/(?P<name>\w+)(?P<path>(?:/(?:{'|'.join(_ANSWERS)}))?(?:\?[\w=&-]*)?)")
_KEY_HEADERS = (b"authorization", b"x-api-key", b"api-key", b"x-goog-api-key")
_ERROR_BYTES = 64 * 1024
# A failure that comes this early hides no billed answer.
_PROMPT_SECONDS = 5
# A proxy in front of a server that is off answers 502. Cloudflare uses its own codes, and LiteLLM's proxy 500.
_PROXY_FAILURES = (502, 521, 523, 530)
_NO_CONNECTION = re.compile(rb"(?i)connection error|cannot connect to|connection refused")


class ModelServer(NamedTuple):
    url: str
    key: Secret


def name_route(name: str) -> str:
    """The address at which the sandbox finds the model server with this name."""
    return f"http://{GATEWAY}/{name}"


async def ask_model(
    client: HttpStream, request: h11.Request, servers: Mapping[str, ModelServer], upstream: Upstream
) -> None:
    """Raises `Refusal`. The status 503 tells the coding agent that the model is away, and has cost nothing."""
    found = _REQUEST.fullmatch(request.target.decode())
    if not found or found["name"] not in servers:
        raise Refusal(404, "the sandbox may only ask a model for answers")
    if request.method != b"POST":
        # After this status, Codex stops trying a WebSocket.
        raise Refusal(426, "the sandbox must use POST")
    model = servers[found["name"]]
    key = model.key.reveal() or NO_KEY
    # A test that sends its own key keeps it.
    logins = {
        name: value.replace(NO_KEY.encode(), key.encode())
        for name, value in request.headers
        if name in _KEY_HEADERS and value.split()[-1:] == [NO_KEY.encode()]
    }
    logins |= write_login(b"authorization", model.url)
    # The response must not be compressed, so that the key can be found in it.
    headers = [*copy_headers(request, (b"host", b"accept-encoding", *logins)), *logins.items()]
    try:
        server, sent = await upstream.open_request(
            b"POST", model.url.rstrip("/") + found["path"], headers
        )
    except Unreachable as error:
        raise _report_absence(str(error)) from None
    await exchange(client, server, sent, partial(_respond, client, server, key))


async def _respond(client: HttpStream, server: HttpStream, key: str) -> None:
    prompt_until = trio.current_time() + _PROMPT_SECONDS
    try:
        response = await server.receive_response()
    except h11.RemoteProtocolError, trio.BrokenResourceError:
        if trio.current_time() > prompt_until:
            raise
        return await client.send_refusal(_report_absence("the connection was closed"))
    status = response.status_code
    if status < 300:
        return await server.pass_response(response, client)
    if status < 400:  # The key must not follow a redirect, which may lead to another host.
        return await client.send_refusal(
            Refusal(400, "the server redirects requests: use its final address")
        )
    body = await _read_error(server, key)
    is_from_proxy = status in _PROXY_FAILURES or (status == 500 and _NO_CONNECTION.search(body))
    if is_from_proxy and trio.current_time() <= prompt_until:
        return await client.send_refusal(_report_absence(f"a proxy in front of it answers {status}"))
    headers = copy_headers(response, (b"content-length", b"transfer-encoding"))
    return await client.send_response(status, b"", headers, body)


async def _read_error(server: HttpStream, key: str) -> bytes:
    """The start of a refusal's body, without the key, which some servers quote."""
    body = b""
    while len(body) < 2 * _ERROR_BYTES and isinstance(event := await server.receive(), h11.Data):
        body += event.data
    return (body.replace(key.encode(), b"[key]") if len(key) >= SHORTEST_SECRET else body)[:_ERROR_BYTES]


def _report_absence(reason: str) -> Refusal:
    """`node/sandbox/agent.py` looks for these words."""
    return Refusal(503, f"the model cannot be reached ({reason})")
