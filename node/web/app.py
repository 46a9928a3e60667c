"""The routes of the page, and the checks that every request passes."""

from collections.abc import Awaitable, Callable
from contextlib import aclosing
from pathlib import Path

import msgspec
import trio
from starlette.applications import Starlette
from starlette.datastructures import QueryParams
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, RedirectResponse, Response
from starlette.routing import Route

from aggregator.base.text import brief
from node.api.client import Client, Refused, Unreachable
from node.web import pages, release_pages
from node.web.access import Access
from node.web.actions import Actions
from node.web.agents import Agents, refuse_discovery
from node.web.render import STATIC, View, link, problem, render

FORM_BYTES = 32 * 1024
COOKIE_SECONDS = 30 * 86_400
THREADS = 4  # requests that the node answers at once; further ones wait here
USER = "the web page"  # it has no accounts, and the person who started it may not be the one who clicks
MEDIA = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}
HEADERS = {
    "content-security-policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
    "connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    "x-content-type-options": "nosniff",
    "referrer-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
    "cache-control": "no-store",
}

Page = Callable[[Client, Request], View | Response]
Endpoint = Callable[[Request], Awaitable[Response]]

PAGES: dict[str, Page] = {
    "/": pages.errors,
    "/errors/{name}": pages.error,
    "/releases": release_pages.releases,
    "/releases/{name:path}": release_pages.release,
    "/patterns": pages.patterns,
    "/machines": pages.machines,
    "/jobs": pages.jobs,
    "/ci": pages.ci,
    "/activity": pages.activity,
    "/latest-releases": release_pages.latest_releases,
    "/health": pages.health,
    "/{other:path}": pages.missing,
}


def web_application(node: Client, access: Access, agents: Agents | None = None) -> Starlette:
    site = Site(node, access)
    for_agents: dict[str, Endpoint] = {"/mcp": agents.answer, "/mcp/": agents.answer} if agents else {}
    for_agents["/.well-known/{other:path}"] = refuse_discovery
    return Starlette(
        routes=[
            Route("/static/{file}", site.guard(_static)),
            Route("/decide", site.guard(site.decide), methods=["POST"]),
            *(
                Route(path, site.guard(each), methods=["GET", "POST", "DELETE"])
                for path, each in for_agents.items()
            ),
            *(Route(path, site.guard(site.reading(page))) for path, page in PAGES.items()),
        ]
    )


class Site:
    def __init__(self, node: Client, access: Access) -> None:
        self._node, self._access, self._actions = node, access, Actions()
        self._threads = trio.CapacityLimiter(THREADS)
        self._background_thread = trio.CapacityLimiter(1)

    def guard(self, endpoint: Endpoint) -> Endpoint:
        async def guarded(request: Request) -> Response:
            if not self._access.is_own_host(request):
                text = "Unknown host name. Open the printed address, or start `aggregator web` with --name or --proxy."
                response = PlainTextResponse(text, 421)
            elif not self._access.is_own_origin(request):
                response = PlainTextResponse("Requests from other sites are refused.", 403)
            else:
                response = await endpoint(request)
            for name, value in HEADERS.items():
                response.headers.setdefault(name, value)
            return response

        return guarded

    def reading(self, page: Page) -> Endpoint:
        async def endpoint(request: Request) -> Response:
            given = request.query_params.get("token", "").rpartition("token=")[
                2
            ]  # people paste the whole address
            if role := self._access.role_of(given):
                # an operator who follows the team's link stays an operator
                return self._sign_in(
                    request, self._access.secret("write" if self._role(request) == "write" else role)
                )
            if not self._role(request):
                return render(View("locked", {"is_wrong": bool(given)}, 403), request)
            if page is release_pages.latest_releases:
                return await self._answer_in_background(request, page)
            return await self._answer(request, lambda node: page(node, request), self._threads)

        return endpoint

    async def decide(self, request: Request) -> Response:
        if self._role(request) != "write":
            text = "Changes need the first address that `aggregator web` prints."
            return render(problem(403, "You may not change anything", text), request)
        form = await _read_form(request)
        if form is None:
            return render(problem(413, "The request is too large", "Select fewer errors."), request)
        if not self._access.is_own_form(form.get("form", "")):
            return render(
                problem(403, "This form is not valid", "Reload the page and try again."), request
            )
        return await self._answer(
            request, lambda node: self._actions.carry_out(node, form), self._threads
        )

    def _role(self, request: Request) -> str | None:
        return self._access.role_of(request.cookies.get(self._access.cookie, ""))

    def _sign_in(self, request: Request, secret: str) -> Response:
        """Move the secret from the address into a cookie, so that people can share their links."""
        response = RedirectResponse(link(request.url.path, request.query_params, token=None), 303)
        is_secure = self._access.origin.startswith("https:")
        response.set_cookie(self._access.cookie, secret, COOKIE_SECONDS, secure=is_secure, httponly=True)
        return response

    async def _answer_in_background(self, request: Request, page: Page) -> Response:
        """Answer a slow request that browsers send with every view of the list.

        These requests take turns on their own thread, so that a few quick clicks cannot block the other pages.
        A request leaves the queue when its visitor leaves the page.
        """
        response = Response(status_code=204)  # It remains only if nobody is left to read it.
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_cancel_on_disconnect, request, nursery.cancel_scope)
            response = await self._answer(
                request, lambda node: page(node, request), self._background_thread
            )
            nursery.cancel_scope.cancel()
        return response

    async def _answer(
        self, request: Request, make: Callable[[Client], View | Response], threads: trio.CapacityLimiter
    ) -> Response:
        def answer() -> Response:
            node = Client(self._node.socket, USER)  # its note is about this request alone
            try:
                made = make(node)
            except Unreachable as error:
                made = problem(
                    503, "The node is not answering", f"To fix it, {error.remedy}.", error.found
                )
            except Refused as error:
                made = problem(400, "That did not work", str(error))
            except msgspec.ValidationError as error:
                made = problem(400, "This address has a wrong filter", brief(error))
            role = self._role(request)
            token = self._access.secret("form") if role == "write" else ""
            if not isinstance(made, View):
                return made
            return render(
                made, request, role, token, node.note, self._actions.find_notice(request.query_params)
            )

        return await trio.to_thread.run_sync(answer, limiter=threads, abandon_on_cancel=True)


async def _cancel_on_disconnect(request: Request, scope: trio.CancelScope) -> None:
    while (await request.receive())["type"] != "http.disconnect":
        pass
    scope.cancel()


async def _static(request: Request) -> Response:
    """These files are the same everywhere and need no secret. Their addresses change with their content."""
    name = request.path_params["file"]
    if name not in STATIC:
        return PlainTextResponse("There is no such file.", 404)
    return Response(
        STATIC[name],
        headers={"cache-control": "max-age=31536000"},
        media_type=MEDIA.get(Path(name).suffix),
    )


async def _read_form(request: Request) -> QueryParams | None:
    """None if it is too large or incomplete."""
    body = b""
    try:
        async with aclosing(request.stream()) as stream:
            async for chunk in stream:
                body += chunk
                if len(body) > FORM_BYTES:
                    return None
    except ClientDisconnect:
        return None
    return QueryParams(body)
