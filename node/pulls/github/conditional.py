"""Conditional requests about pull requests. An unchanged answer does not count against the rate limit."""

from collections.abc import Callable, Mapping
from urllib.parse import urlencode

from node.github.client import PER_PAGE
from node.github.issues import ListPart, read_page
from node.github.repository import Session

MOST_PAGES = 10
REMEMBERED = 1_000  # pages; an open pull request needs about eight


async def poll_page[T](
    session: Session,
    url: str,
    query: Mapping[str, str],
    convert: Callable[[str], list[T]],
    final: bool = False,
) -> ListPart[T]:
    """`final`: the page cannot change, so it is read once. An address must always get the same `convert`."""
    pages, key = session.pages, f"{url}?{urlencode(query)}"
    last: ListPart[T] | None = pages.get(key)
    if last and final:
        page = last
    else:
        page = await read_page(session.client, url, query, convert, last.etag if last else "")
        if last and last.etag and page.etag == last.etag:
            page = last._replace(at=page.at)
    pages.pop(key, None)
    pages[key] = page
    if len(pages) > REMEMBERED:
        del pages[next(iter(pages))]
    return page


async def poll_list[T](
    session: Session,
    url: str,
    query: Mapping[str, str],
    convert: Callable[[str], list[T]],
    final: bool = False,
) -> list[T]:
    """The items of the first pages. A full page keeps its ETag when the list grows, so its links do not count."""
    items = list[T]()
    for number in range(1, MOST_PAGES + 1):
        place = {**query, "per_page": str(PER_PAGE), "page": str(number)}
        page = await poll_page(session, url, place, convert, final)
        items += page.items
        if len(page.items) < PER_PAGE and not page.next_url:
            break
    return items
