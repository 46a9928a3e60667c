"""The user of a scope is hashed. The path and query of a request go only to a node that asks for them."""

import textwrap

import pytest

from aggregator.client.build import hash_user
from tests.integration.client.reports import HEAD, report
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run

USERS = """
import concurrent.futures
def fail(name): raise ValueError(name)
with aggregator.scope(user="erika", tenant="mill"):
    log.error("logged")
    with aggregator.scope(step=1): aggregator.report("nested")
    aggregator.capture(ValueError("explicit"), user="otto")
    with concurrent.futures.ThreadPoolExecutor() as pool: pool.submit(fail, "future")
log.error("outside")
aggregator.scope(user=17)(fail)("uncaught")
"""


def test_user_of_a_scope_is_hashed_for_each_kind_of_error(tmp_path):
    records = report(tmp_path, USERS)
    assert {each["message"]: each.get("user") for each in records} == {
        **dict.fromkeys(("logged", "nested", "future"), hash_user("erika")),
        "explicit": hash_user("otto"),
        "outside": None,
        "uncaught": hash_user(17),
    }
    assert "erika" not in str([each["context"] for each in records])


@pytest.mark.long
def test_scope_within_a_request_keeps_its_earlier_lines_but_not_those_of_other_scopes(tmp_path):
    program = """
        def app(environ, start_response):
            log.warning("loaded the cart")
            with aggregator.scope(user="otto"): log.warning("served")
            with aggregator.scope(user="kim"): log.error("no invoice")
        log.warning("started")
        app({}, None)
    """
    (record,) = report(tmp_path, program)
    assert [line.partition(": ")[2] for line in record["logs"]] == ["loaded the cart", "no invoice"]


@pytest.mark.long
def test_users_of_a_storm_are_counted(tmp_path):
    program = """
        for turn in range(1300):
            with aggregator.scope(user="late" if turn == 1200 else "early"):
                try: weigh()
                except KeyError: log.exception("no weight")
    """
    records = report(tmp_path, program)
    assert sum(each["count"] for each in records) == 1300
    assert {each["user"] for each in records} == {hash_user("early"), hash_user("late")}


# The address is reversed, so that no source line contains it.
ADDRESS = "address = {!r}[::-1]\n".format("/shelves/harbour?view=mosaic&token=plum-tiger-4711"[::-1])
SERVERS = {
    "flask": """
        import flask
        app = flask.Flask("shop")
        app.get("/shelves/<name>", endpoint="shelf")(lambda name: weigh())
        app.test_client().get(address)
    """,
    "starlette": """
        import asyncio, starlette.applications, starlette.routing
        async def shelf(request): weigh()
        app = starlette.applications.Starlette(routes=[starlette.routing.Route("/shelves/{name}", shelf)])
        path, _, query = address.partition("?")
        scope = {"type": "http", "method": "GET", "path": path, "query_string": query.encode(), "headers": []}
        async def ignore(*_): pass
        asyncio.run(app(scope, ignore, ignore))
    """,
    "wsgi": """
        import werkzeug.test
        def app(environ, start_response): weigh()
        werkzeug.test.Client(app).get(address)
    """,
}


def serve(folder, server):
    run(folder, HEAD.format("") + ADDRESS + textwrap.dedent(SERVERS[server]))


@pytest.mark.long
@pytest.mark.parametrize("server", SERVERS)
def test_node_that_keeps_requests_gets_the_redacted_path_and_query(tmp_path, server):
    with FakeNode(tmp_path / "ingest.sock") as node:
        node.keeps_requests = True
        serve(tmp_path, server)
    (record,) = node.records
    assert record.pop("personal") == {
        "path": "/shelves/harbour",
        "query": "view=mosaic&token=[redacted]",
    }
    assert "harbour" not in str(record)


@pytest.mark.long
def test_path_and_query_reach_neither_the_spool_nor_a_node_that_does_not_ask(tmp_path):
    serve(tmp_path, "flask")
    (spooled,) = [each.read_bytes() for each in tmp_path.rglob("*.spool")]
    with FakeNode(tmp_path / "ingest.sock") as node:
        serve(tmp_path, "flask")
    for sent in (spooled, bytes(node.bytes)):
        assert (b"/shelves/<name>" in sent, b"harbour" in sent, b"mosaic" in sent) == (
            True,
            False,
            False,
        )
