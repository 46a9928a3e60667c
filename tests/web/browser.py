"""Fixtures that open the page of a node in a real Chromium.

A test module imports all three, names them in its `__all__`, and defines the module-scoped fixture `nodes`.
The page belongs to the first of these nodes.

Tests with a browser are expensive, because each visitor opens a window, and each page has to be drawn. Pass the first
path to `visit`, so that the test loads no page that it does not need.
"""

from urllib.parse import urlsplit

import pytest

from tests.fleet.fleet import PATIENCE
from tests.web.stage import chromium, web_process

BLANK = "/health"  # A test that must sign in before it opens its real page visits this tiny page.


@pytest.fixture(scope="module")
def printed(nodes):
    with web_process(nodes[0]) as printed:
        yield printed


@pytest.fixture(scope="module")
def browser(printed):
    with chromium() as browser:
        yield browser


@pytest.fixture
def visit(browser, printed):
    """Opens a path for a new visitor. No script may fail or break the security policy.

    `secret` is "address" for an operator, "read_only" for a reader, and None for a stranger.
    """
    faults = []

    def open_page(path="/", secret="address", **options):
        page = browser.new_page(base_url=printed["address"].partition("/?")[0], **options)
        page.set_default_timeout(1000 * PATIENCE)
        page.on("pageerror", lambda error: faults.append(error))
        page.on("console", lambda line: "Security Policy" in line.text and faults.append(line.text))
        if secret:
            path += ("&" if "?" in path else "?") + urlsplit(printed[secret]).query
        page.goto(path)
        return page

    yield open_page
    for context in browser.contexts:
        context.close()
    assert not faults
