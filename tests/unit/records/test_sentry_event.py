"""Events of Sentry's SDKs become records. `data/sentry` has one envelope of each SDK, as it was sent."""

import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.base import limits
from aggregator.base.steps import finish
from aggregator.records.record import BadRecord, ErrorRecord, encode
from aggregator.records.sample import redact_in_steps
from aggregator.records.sentry import count_dropped, read_event, shorten
from aggregator.redact import redact_text
from aggregator.signature import sign
from tests.unit.strategies import hostile

ENVELOPES = Path(__file__).parents[1] / "data" / "sentry"
FRAME = {"function": "pay", "module": "shop.orders", "filename": "shop/orders.py", "lineno": 7}


def recorded(name: str) -> ErrorRecord:
    _, _, event = (ENVELOPES / f"{name}.envelope").read_text().splitlines()
    return read_event(json.loads(event))


def raised(*exceptions: dict[str, Any], **more: Any) -> dict[str, Any]:
    """An event with exceptions, the raised one last."""
    return {"exception": {"values": list(exceptions)}, **more}


def error(kind: str = "ValueError", **more: Any) -> dict[str, Any]:
    return {"type": kind, "value": f"the {kind}", "stacktrace": {"frames": [FRAME]}, **more}


@pytest.mark.parametrize("name", ["python-2", "python-3"])
def test_events_of_python_have_the_cause_the_program_and_its_variables(name: str) -> None:
    record = recorded(name)
    assert sign(record).title == "LookupError: 'cake' has no price in Cart.price"
    assert (record.service, record.release, record.environment) == ("shop", "1.4.2", "test")
    assert [(each.type, each.link) for each in record.exceptions] == [
        ("LookupError", ""),
        ("KeyError", "cause"),
    ]
    assert record.exceptions[0].frames[-1].variables["product"] == "'cake'"
    assert record.ended
    assert record.seconds(0) == pytest.approx(1_797_539_568, abs=10)


def test_events_of_nodejs_have_the_cause_and_the_request_without_query() -> None:
    record = recorded("node")
    assert sign(record).where == "Cart.total"
    assert (record.service, record.release) == ("web", "2.0.0")
    assert [(each.type, each.link) for each in record.exceptions] == [
        ("Error", ""),
        ("TypeError", "cause"),
    ]
    assert record.context["request"] == {"method": "GET", "route": "/orders/17"}
    assert record.handled
    assert not record.ended


def test_events_of_browsers_have_the_function_that_failed() -> None:
    assert sign(recorded("browser")).title == (
        "TypeError: Cannot read properties of undefined (reading 'name') in page.show"
    )


@pytest.mark.parametrize(
    ("event", "service", "release"),
    [
        ({"tags": {"service": "tag"}, "release": "package@1.0"}, "tag", "1.0"),
        ({"tags": [["service", "tag"], ["color", "red"]]}, "tag", ""),
        ({"release": "package@1.0"}, "dsn", "1.0"),
        ({"release": "4f2a"}, "dsn", "4f2a"),
    ],
)
def test_service_is_the_tag_or_the_name_in_the_dsn(event: Any, service: str, release: str) -> None:
    record = read_event({"message": "x", **event}, service="dsn")
    assert (record.service, record.release) == (service, release)


@pytest.mark.parametrize(
    ("event", "service"),
    [
        ({"release": "@acme/shop@1.0", "extra": {"sys.argv": ["worker.py"]}}, "@acme/shop"),
        ({"release": "\ufeffshop@1.0\n"}, "shop"),
        ({"release": "1.0", "extra": {"sys.argv": ["/srv/worker.py", "--fast"]}}, "worker"),
        ({"extra": {"sys.argv": ["/srv/shop/__main__.py"]}}, "shop"),
        ({"extra": {"sys.argv": ["-c"]}}, ""),
        ({}, ""),
    ],
)
def test_without_a_name_the_service_is_that_of_the_release_or_the_program(
    event: Any, service: str
) -> None:
    assert read_event({"message": "x", **event}).service == service


def test_members_of_a_group_keep_their_place_in_the_tree() -> None:
    def member(number: int, parent: int, source: str) -> dict[str, Any]:
        return {"mechanism": {"exception_id": number, "parent_id": parent, "source": source}}

    record = read_event(
        raised(
            error("C", **member(3, 1, "errors[0]")),
            error("B", **member(2, 0, "exceptions[1]")),
            error("A", **member(1, 0, "exceptions[0]")),
            error("Group", mechanism={"exception_id": 0, "is_exception_group": True}),
        )
    )
    assert [(each.type, each.link, each.parent) for each in record.exceptions] == [
        ("Group", "", 0),
        ("A", "member", 0),
        ("B", "member", 0),
        ("C", "member", 1),
    ]


@pytest.mark.parametrize(
    ("lines", "link"),
    [
        (["raise A(b) from error"], "cause"),
        (["raise A(b) from error  # a comment"], "cause"),
        (["raise A(", "    'x'", ") from error"], "cause"),
        (["raise A('no answer from server')"], "context"),
        (["raise A(", "    'x'", ")", "raise B from error"], "context"),
        ([], "context"),
    ],
)
def test_source_lines_tell_a_cause_from_a_context(lines: list[str], link: str) -> None:
    frame = {**FRAME, "context_line": lines[0], "post_context": lines[1:]} if lines else FRAME
    outer = error("A", stacktrace={"frames": [frame]})
    record = read_event(raised(error("B"), outer, platform="python"))
    assert record.exceptions[1].link == link
    assert read_event(raised(error("B"), outer, platform="java")).exceptions[1].link == "cause"


@pytest.mark.parametrize(
    "frames",
    [
        [{"context_line": "raise A(", "post_context": [*["1,"] * 1_000, ") from error"]}],
        [{"context_line": "raise A(" + "1, " * 10_000 + ") from error"}],
        [{"context_line": "raise A from error"}, *[0] * 1_000],
    ],
)
def test_search_for_a_cause_gives_up_early(frames: list[Any]) -> None:
    """It runs for each child of an exception, so a long search would block the node for seconds."""
    outer = error("A", stacktrace={"frames": frames})
    assert read_event(raised(error("B"), outer, platform="python")).exceptions[1].link == "context"


def test_frames_without_a_mark_belong_to_libraries_if_others_are_marked() -> None:
    frames = [{**FRAME, "module": "java.lang.Thread"}, {**FRAME, "in_app": True}]
    record = read_event(raised(error(stacktrace={"frames": frames}), platform="java"))
    assert [frame.in_app for frame in record.exceptions[0].frames] == [False, True]


def test_calls_of_a_logger_are_one_error_whatever_the_parameters_are() -> None:
    def log(name: str, logger: str = "shop") -> str:
        entry = {"message": "user %s is gone", "formatted": f"user {name} is gone", "params": [name]}
        return sign(read_event({"logentry": entry, "logger": logger})).name

    assert log("ann") == log("bob")
    assert log("ann") != log("ann", logger="billing")


def test_fingerprint_replaces_the_signature() -> None:
    def name(*fingerprint: str, kind: str = "A") -> str:
        return sign(read_event(raised(error(kind), fingerprint=list(fingerprint)))).name

    assert name("shop", kind="A") == name("shop", kind="B")
    assert name("{{ default }}") == name()
    assert name("{{ default }}", "x") != name()
    assert name("{{ default }}", "x", kind="A") != name("{{ default }}", "x", kind="B")


def test_secrets_of_a_request_and_the_name_of_a_user_are_left_out() -> None:
    secret = "hunter" + "2"
    request = {
        "method": "POST",
        "url": f"https://shop.example/login?password={secret}",
        "query_string": f"password={secret}",
        "headers": {"Authorization": secret, "Cookie": secret},
        "cookies": {"session": secret},
        "data": {"password": secret},
        "env": {"PASSWORD": secret},
    }
    user = {"id": 17, "email": "ann@example.com", "ip_address": "192.0.2.1", "username": "ann"}
    record = read_event({"message": "x", "request": request, "user": user}, salt=b"fleet")
    assert record.context == {"request": {"method": "POST", "route": "/login"}}
    assert len(record.user) == 16
    assert record.user != read_event({"message": "x", "user": user}, salt=b"other").user
    assert read_event({"message": "x", "user": {"ip_address": "192.0.2.1"}}).user == ""


def test_breadcrumbs_of_an_access_log_lose_their_query_values() -> None:
    crumb = {"category": "uvicorn.access", "message": '"GET /orders/7?card=4711 HTTP/1.1" 500'}
    assert read_event({"message": "x", "breadcrumbs": [crumb]}).logs == [
        ' INFO uvicorn.access: "GET /orders/7?… HTTP/1.1" 500'
    ]


def test_breadcrumbs_become_log_lines() -> None:
    crumbs = [
        {
            "timestamp": 1_700_000_000.25,
            "level": "warning",
            "category": "shop",
            "message": "nearly empty",
        },
        {
            "timestamp": "2023-11-14T22:13:21.500Z",
            "category": "http",
            "data": {"method": "GET", "url": "http://a/b?c=d"},
        },
        {"timestamp": 1e30, "category": 5},
    ]
    for sent in (crumbs, {"values": crumbs}):
        assert read_event({"message": "x", "breadcrumbs": sent}).logs == [
            "22:13:20.250 WARNING shop: nearly empty",
            "22:13:21.500 INFO http: GET http://a/b",
            " INFO 5: ",
        ]


def test_tasks_of_celery_and_own_contexts_are_kept() -> None:
    event = {
        "message": "x",
        "tags": {"celery_task_id": "7f3a"},
        "extra": {"celery-job": {"task_name": "shop.send_invoice"}},
        "contexts": {"order": {"id": 17}, "device": {"memory": 1}},
    }
    context = read_event(event).context
    assert context["task"] == {"name": "shop.send_invoice", "id": "7f3a"}
    assert context["order"] == {"id": 17}
    assert "device" not in context


@pytest.mark.long
def test_everything_is_cut_to_the_limits_of_a_record() -> None:
    frames = [{**FRAME, "function": "f" * 9_999}] * 999
    many = [error(value="x " * 99_999, stacktrace={"frames": frames}) for _ in range(99)]
    record = read_event(
        raised(*many, fingerprint=["x" * 9_999] * 99, breadcrumbs=[{"message": "x"}] * 9_999)
    )
    assert len(record.exceptions) == limits.EXCEPTIONS
    assert limits.MESSAGE_CHARS - 9 < len(record.message) <= limits.MESSAGE_CHARS
    assert len(record.logs) == limits.LOG_LINES
    assert shorten(record).logs == []


JUNK: tuple[Any, ...] = (
    None,
    1,
    -1.5,
    True,
    "text",
    [],
    {},
    [None, 1, [2, 3], {"values": 4}],
    {"values": {"a": [1]}, "x": None},
)
FIELDS = """exception logentry breadcrumbs tags extra contexts request user sdk fingerprint release timestamp level
    platform environment transaction server_name event_id logger""".split()  # noqa: SIM905


NAMES = """type value module mechanism stacktrace frames values vars context_line post_context lineno in_app function
    exception_id parent_id source handled data url message params formatted service id sys.argv""".split()  # noqa: SIM905


@pytest.mark.long
@pytest.mark.parametrize("field", FIELDS)
def test_values_of_a_wrong_type_count_as_missing(field: str) -> None:
    for junk in JUNK:
        assert read_event(
            {"message": "x", field: junk} if field != "logentry" else {"message": "x"}
        ).message
        nested = {
            "type": "A",
            "value": junk,
            "module": junk,
            "mechanism": junk,
            "stacktrace": {"frames": junk},
        }
        assert read_event(raised(nested, **{field: junk} if field != "exception" else {})).type == "A"


json_values = st.recursive(
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats()
    | hostile
    | st.sampled_from([10**400, "http://[::1/x?y"]),
    lambda inner: (
        st.lists(inner, max_size=4)
        | st.dictionaries(st.sampled_from(NAMES) | hostile, inner, max_size=8)
    ),
)


@given(st.dictionaries(st.sampled_from(FIELDS), json_values), hostile)
@pytest.mark.long
def test_any_event_becomes_a_record_with_a_signature_or_is_refused(event: Any, message: str) -> None:
    try:
        record = read_event({"message": message, **event})
    except BadRecord:
        return
    assert sign(record).name


@pytest.mark.long
@pytest.mark.parametrize("field", ["value", "context_line", "vars"])
def test_a_long_text_is_cut_before_a_secret_and_not_within(field: str) -> None:
    secret = "gh" + "p_" + "a1B2" * 9
    for length in range(150, 8_192, 7):
        text = "x" * (length - 20) + f" {secret} " + "y" * 9_000
        frame = {**FRAME, "in_app": True, "context_line": text, "vars": {"a": text}}
        record = read_event(raised(error(value=text, stacktrace={"frames": [frame]})))
        found = record.exceptions[0].frames[0]
        shown = {"value": record.message, "context_line": found.source, "vars": found.variables["a"]}[
            field
        ]
        assert secret in shown or "ghp" not in shown


def test_event_without_message_and_exception_is_refused() -> None:
    with pytest.raises(BadRecord, match="message is empty"):
        read_event({"level": "error"})


def test_only_errors_that_the_program_wanted_to_send_are_losses() -> None:
    def lost(**more: Any) -> int:
        return count_dropped(
            {
                "discarded_events": [
                    {"category": "error", "reason": "queue_overflow", "quantity": 3, **more}
                ]
            }
        )

    assert lost() == 3
    assert lost(reason="before_send") == 0
    assert lost(category="transaction") == 0
    assert lost(quantity=-5) == lost(quantity="many") == lost(quantity=None) == 0
    assert count_dropped({}) == 0


def test_password_in_a_variable_with_a_command_line_can_be_redacted() -> None:
    frame = {"in_app": True, "vars": {"command": ["'mysql'", "'--password'", "'Zebra7Horse'"]}}
    record = read_event({"exception": [{"type": "Error", "stacktrace": {"frames": [frame]}}]})
    shown = record.exceptions[0].frames[0].variables["command"]
    assert redact_text(shown) == "['mysql', '--password', '[redacted]']"


def test_variable_with_a_request_loses_its_query() -> None:
    frame = {"in_app": True, "vars": {"request": "<Request 'http://shop/reset?email=ann@example.org'>"}}
    record = read_event({"exception": [{"type": "Error", "stacktrace": {"frames": [frame]}}]})
    sample = finish(redact_in_steps(record, {}))
    assert sample.exceptions[0].frames[0].variables == {"request": "<Request 'http://shop/reset?…'>"}


def test_password_of_an_address_in_the_release_can_be_redacted() -> None:
    record = read_event({"message": "failed", "release": "https://ci:Zebra7Horse@git.example/shop"})
    assert "Zebra7Horse" not in redact_text(record.service) + redact_text(record.release)


def test_event_with_very_many_breadcrumbs_and_contexts_still_fits_into_a_record() -> None:
    crumbs = [{"message": f"{number} {'word ' * 300}"} for number in range(600)]
    contexts = {f"context{number}": number for number in range(50_000)}
    record = read_event({"message": "failed", "breadcrumbs": crumbs, "contexts": contexts})
    assert len(encode(record)) <= limits.FRAME_BYTES
    assert ": 599 word" in record.logs[-1]
    assert record.context["context1"] == 1


def test_suppressed_exceptions_of_java_and_their_causes_are_dropped() -> None:
    """The SDK lists the suppressed exceptions before the cause, and gives each the id before it as its parent."""

    def read(*chain: tuple[str, str, int]) -> ErrorRecord:
        exceptions = [
            error(kind, mechanism={"type": how, "exception_id": number, "parent_id": parent})
            for number, (kind, how, parent) in enumerate(chain, 1)
        ]
        first = error("ExportException", mechanism={"type": "chained", "exception_id": 0})
        return read_event(raised(*reversed(exceptions), first, platform="java"))

    cause = ("SQLException", "chained", 0)
    closing = [("IOException", "suppressed", 0), ("SocketException", "chained", 1)]
    closing += [("IOException", "suppressed", parent) for parent in range(2, 2 + limits.EXCEPTIONS)]
    record = read(*closing, cause)
    assert [each.type for each in record.exceptions] == ["ExportException", "SQLException"]
    assert sign(record).name == sign(read(cause)).name != sign(read()).name == sign(read(*closing)).name
