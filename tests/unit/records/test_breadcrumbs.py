"""Only an outline of an automatic breadcrumb leaves the fleet."""

import pytest

from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord
from aggregator.records.sentry import read_event

SDK = {"name": "sentry.python", "version": "3.1.0"}
URL = "https://crm.example:8443/people/Ada?town=Bath"
ORIGIN = "https://crm.example:8443"
# The type, the category, the message or the data, and the outline.
AUTOMATIC = [
    ("http", "httplib", {"http.method": "PUT", "url": URL, "http.response.status_code": 404}, f"PUT {ORIGIN} 404"),
    ("http", "fetch", {"method": "GET", "url": "/people/Ada", "status_code": 200}, "GET 200"),
    ("http", "xhr", {"method": "GET", "url": "/go/https://Ada/"}, "GET"),
    ("http", "http", {"url": "http://Ada:pw@[::1]:80/Ada@x#Ada"}, "http://[::1]:80"),
    ("http", "http", "Ada has signed in", ""),
    ("log", "httpx", f'HTTP Request: GET {URL} "HTTP/1.1 502 Bad Gateway"', f"GET {ORIGIN} 502"),
    ("redis", "redis", "JSON.SET 'guest:Ada' '$' '{}'", "JSON.SET"),
    ("redis", "redis", "redis.pipeline.execute", "redis.pipeline.execute"),
    ("", "db.redis", "get guest:Ada", "get"),
    ("log", "redis", "Ada is cached", ""),
    ("subprocess", "subprocess", "/srv/Ada/bin/convert Ada.png /tmp/Ada", "convert"),
    ("subprocess", "subprocess", "'GUEST=/home/Ada sendmail Ada'", "sendmail"),
    ("subprocess", "subprocess", "GUEST='Ms Ada King' sendmail", ""),
    ("", "child_process", "Child process errored with 'spawn Ada ENOENT'", ""),
    ("", "query", 'SELECT "a" FROM "t" WHERE "b" = %s OR c2 = $1', 'SELECT "a" FROM "t" WHERE "b" = %s OR c2 = $1'),
    ("", "query", "select 'Ada''s', 905 /* Ada */", "select '[masked]', [masked] [masked]"),
    ("", "query", 'UPDATE `t` SET a = "Ada" -- Ada', "UPDATE `t` SET a = '[masked]' [masked]"),
    ("", "query", "select $x$Ada$x$", "select '[masked]'"),
    ("", "query", r"select 'C:\', 'Ada'", "select '[masked]'"),
    ("", "query", "COMMIT", "COMMIT"),
    ("", "query", "CREATE USER Ada", ""),
    ("db", "query", '{"find": "guests", "filter": {"name": "Ada"}}', ""),
    ("", "ui.click", 'button[title="Ada"]', ""),
    ("default", "cache", "Read: guest:Ada", ""),
]  # fmt: skip


def publish(crumb, *, everything=False):
    record = read_event({"message": "failed", "sdk": SDK, "breadcrumbs": [crumb]})
    (line,) = select_public(record, everything=everything).logs
    return line


def test_automatic_breadcrumbs_are_reduced_to_their_outline():
    for kind, category, content, outline in AUTOMATIC:
        crumb = {"type": kind, "category": category, "timestamp": 61.5}
        crumb["message" if isinstance(content, str) else "data"] = content
        assert publish(crumb) == f"00:01:01.500 INFO {category}: {outline}".rstrip()


def test_type_makes_a_breadcrumb_of_an_unknown_category_automatic():
    request = {
        "type": "http",
        "category": "crm",
        "message": "Ada",
        "data": {"url": URL, "status_code": 200},
    }
    assert publish(request) == f" INFO [http] crm: {ORIGIN} 200"
    assert publish({"type": "user", "category": "login", "message": "Ada"}) == " INFO [user] login:"
    assert publish({"type": "user", "message": "Ada"}) == " INFO [user] :"


@pytest.mark.parametrize(
    "odd",
    [
        {"type": "a] b: c"},
        {"level": "very bad"},
        {"timestamp": "2026-01-02 03:04:05 UTC"},
        {"category": "a\nb"},
    ],
)
def test_odd_fields_do_not_turn_an_automatic_breadcrumb_into_a_log_line(odd):
    assert "Ada" not in publish(
        {"type": "queue", "category": "jobs", "message": "for\nAda: King", **odd}
    )


def test_subprocess_of_node_names_its_program():
    crumb = {"category": "child_process", "message": "Child process exited with code '1'"}
    crumb["data"] = {"spawnfile": "/usr/bin/convert", "spawnargs": ["convert", "Ada.png"]}
    assert publish(crumb) == " INFO child_process: convert"


def test_log_lines_of_the_program_are_published():
    for kind in (None, "", "default", "log"):
        for category in ("shop", "console", "redis.cache", "db.session"):
            crumb = {"type": kind, "category": category, "message": "redis: cart is empty"}
            assert publish(crumb) == f" INFO {category}: redis: cart is empty"


def test_setting_publishes_the_whole_breadcrumb():
    crumb = {"type": "redis", "category": "redis", "message": "GET 'guest:Ada'"}
    assert publish(crumb, everything=True) == " INFO redis: GET 'guest:Ada'"


def test_stored_lines_are_judged_by_their_category_only_if_an_sdk_sent_them():
    logs = ["09:30:00.000 INFO redis: GET 'guest:Ada'", "09:30:01Z INFO shop: paid"]

    def publish_from(library):
        record = ErrorRecord(message="failed", logs=logs, context={"library": library})
        return select_public(record, everything=False).logs

    assert publish_from("sentry.python 2.0.0") == ["09:30:00.000 INFO redis: GET", logs[1]]
    assert publish_from("error-aggregator 0.9.0") == logs


def test_request_that_httpx_logs_loses_its_path_in_our_own_library_too():
    logs = [
        '09:30:00.000 INFO httpx: HTTP Request: GET https://crm.example/people/ada "HTTP/1.1 200 OK"'
    ]
    record = ErrorRecord(message="failed", logs=logs, context={"library": "error-aggregator 0.9.0"})
    assert select_public(record, everything=False).logs == [
        "09:30:00.000 INFO httpx: GET https://crm.example 200"
    ]
