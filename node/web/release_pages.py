"""The pages about releases: their list, the verdict on one release, and the tile on the page of errors."""

import contextlib
import time

import msgspec
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from aggregator.base.text import rfc3339
from aggregator.base.times import DAY
from node.api.client import Client, Refused
from node.api.schemas.releases import ReleaseFilter, ReleaseList, ReleaseRow
from node.web.render import View, link

LATEST_RELEASES = 3  # The page of errors names this many.


def releases(node: Client, request: Request) -> View:
    return View("releases", {"listed": node.releases(_read_release_filter(request))})


def release(node: Client, request: Request) -> View | Response:
    if not (name := request.path_params["name"].strip()):
        return RedirectResponse(link("releases"), 303)
    return View("release", {"verdict": node.release(name, _read_release_filter(request))})


def _read_release_filter(request: Request) -> ReleaseFilter:
    service, environment = (
        request.query_params.get(key, "").strip() for key in ("service", "environment")
    )
    return ReleaseFilter(service=service, environment=environment)


def latest_releases(node: Client, request: Request) -> View:
    """The tile with the newest release of a few services. Releases that failed within the last day come first.

    The tile loads after the list of errors, because judging the releases takes much longer than the list.
    """
    listed = ReleaseList([])
    with contextlib.suppress(Refused):  # The running node is older.
        listed = node.releases(msgspec.structs.replace(_read_release_filter(request), limit=1))
    yesterday = rfc3339(time.time() - DAY)

    def rank(row: ReleaseRow) -> tuple[int, str]:
        return row.new + row.returned + row.rising if row.first_seen > yesterday else 0, row.first_seen

    rows = sorted(listed.releases, key=rank, reverse=True)[:LATEST_RELEASES]
    return View("latest_releases", {"releases": rows, "is_ready": listed.is_ready})
