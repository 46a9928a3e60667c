"""The log lines of dependencies leave the fleet without their values."""

from msgspec.structs import replace

from aggregator.base import limits
from aggregator.base.steps import finish
from aggregator.client.connection import MessagePack, encode_record
from aggregator.grouping.patterns.statement import read_statement
from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, decode
from aggregator.records.sample import redact_in_steps
from aggregator.records.sentry import read_event
from aggregator.signature import sign
from node.config.schema import Client
from node.ingest.sampler import leave_out

HEAD = "09:30:00.000 INFO "
SDK = {"name": "sentry.python", "version": "2.0.0"}
# Each row has the text of a line, its mark, and the published text.
MARKED = [
    ("paid by Ada", None, "paid by Ada"),
    ("sent 'Ada' in 0.2 s, 100%", "sent %r in %.1f s, 100%%", "sent … in … s, 100%"),
    ("item Ada", "item %(item)s", "item …"),
    ("item Ada", "item {name}", "item …"),
    ("use %s here", "use %s here", "use %s here"),
    ("item Ada", "", ""),
    ("HTTP Request: started for Ada", None, "HTTP Request: started for Ada"),
    ('HTTP Request: GET http://crm/Ada "HTTP/1.1 200 OK"', None, "GET http://crm 200"),
    ("503 GET /Ada (::1) 0.49ms", "%d %s %.2fms", "GET answered with HTTP 503"),
    ("Ada: 7", "%s: %d", ""),
    ("Update from Ada", "", ""),
    ("DELETE /people/Ada", "", ""),
    ("SELECT a \nFROM t WHERE b = 'Ada'", "", "SELECT a \nFROM t WHERE b = '[masked]'"),
    ('http://crm:80 "GET /Ada HTTP/1.1" 200 5', '%s://%s:%s "%s %s %s" %s %s', "GET http://crm:80 200"),
    ('::1 - "GET /Ada HTTP/1.1" 200', '%s - "%s %s HTTP/%s" %d', "GET 200"),
    ('::1 - Ada "\x1b[33mGET /Ada HTTP/1.1\x1b[0m" 404 http://Ada', "", "GET 404"),
]
# Each row has a line without a mark, and its published form.
UNMARKED = [
    ("scrapy.core.scraper: Scraped Ada", ""),
    ("celery.worker: body Ada", ""),
    ("asyncio: Exception in callback greet('Ada')", ""),
    ("shop.send_code: Received args=('Ada',) kwargs={}.", ""),
    ("celery.redirected: Ada", "celery.redirected: Ada"),
    ("celery_tasks: Ada", "celery_tasks: Ada"),
    ("sqlalchemy.engine.Engine: COMMIT", "sqlalchemy.engine.Engine: COMMIT"),
    ('any: HTTP Request: GET http://crm/Ada "HTTP/1.1 200 OK"', "any: GET http://crm 200"),
]


def publish(record):
    return select_public(record, everything=False)


def test_marked_line_keeps_only_its_format_or_outline():
    for text, format, outline in MARKED:
        record = ErrorRecord(message="failed", logs=[f"{HEAD}scrapy: {text}"], log_formats=[format])
        assert publish(record).logs == ([f"{HEAD}scrapy: {outline}"] if outline else [])


def test_logger_decides_about_a_line_without_a_mark():
    for library in ("sentry.python 2.0.0", "error-aggregator 0.13.1"):
        for line, outline in UNMARKED:
            record = ErrorRecord(message="failed", logs=[HEAD + line], context={"library": library})
            assert publish(record).logs == ([HEAD + outline] if outline else [])
            assert select_public(record, everything=True) == record


def test_lines_are_withheld_if_their_marks_do_not_fit():
    logs = [f"{HEAD}mill: Ada", "for Ada King: paid"]
    assert publish(ErrorRecord(message="failed", logs=logs, log_formats=[None])).logs == []
    assert publish(ErrorRecord(message="failed", logs=logs[1:], log_formats=["for %s"])).logs == []


def test_marks_are_cut_with_their_lines():
    logs = [
        f"{HEAD}mill: for Ada {'x' * limits.FRAME_BYTES}",
        *[f"{HEAD}mill: for Ada"] * 98,
        f"{HEAD}shop: paid",
    ]
    sent = {"message": "failed", "logs": logs, "log_formats": [*["for %s"] * 99, None]}
    record = leave_out(decode(encode_record(MessagePack(), sent)[4:]), Client(max_log_lines=2))
    assert publish(record).logs == [f"{HEAD}mill: for …", f"{HEAD}shop: paid"]


def test_node_redacts_formats():
    secret = "password=hunter2hunter2"
    record = ErrorRecord(
        message="failed", logs=["a"], log_formats=[secret], message_format=secret, logged_format=secret
    )
    assert "hunter2" not in str(finish(redact_in_steps(record, {})))


def test_mark_changes_the_title_and_keeps_the_signature():
    plain = ErrorRecord(message="gave up on Ada", fingerprint=["gave %s on Ada", "mill.run"])
    marked = replace(plain, message_format="")
    assert sign(marked).name == sign(plain).name
    assert "Ada" not in f"{sign(marked).title} {publish(marked)}"


def test_title_of_a_marked_error_keeps_its_http_status():
    record = ErrorRecord(
        message="gave up on Ada: 503 Service Unavailable", message_format="gave up on %s: %s"
    )
    assert sign(record).title.endswith("gave up on …: … (HTTP 503)")


def test_log_call_of_a_known_logger_loses_its_arguments_in_an_sdk_event():
    exception = {"exception": {"values": [{"type": "KeyError", "value": "'town'"}]}}
    for format in ("gave up on %s", "task failed: %s"):
        for more in ({}, exception):
            event = {"sdk": SDK, "logentry": {"message": format, "params": ["Ada"]}, **more}
            record = read_event(event | {"logger": "dramatiq.worker"})
            signed, statement = finish(read_statement(record, "shop"))
            assert "Ada" not in f"{signed.title} {publish(record)}"
            assert statement.is_learnable == bool(more)
            assert "Ada" in str(publish(read_event(event | {"logger": "shop"})))


def test_stored_log_call_is_recognised_by_its_fingerprint():
    for is_own, message in ((False, "gave up on …"), (True, "gave up on Ada")):
        call = ExceptionInfo("Error", "aggregator.client.hooks", frames=[Frame(in_app=is_own)])
        fingerprint = ["gave up on %s", "scrapy.retry.run"]
        record = ErrorRecord(message="gave up on Ada", exceptions=[call], fingerprint=fingerprint)
        assert publish(record).message == message


def test_query_of_django_keeps_its_outline():
    head = f"{HEAD}django.db.backends: "
    for value in ("Ada", "Ada; args=Ada"):
        line = f"{head}(0.001) SELECT a FROM t WHERE b = '{value}'; args=(Ada,); alias=default"
        record = ErrorRecord(message="failed", logs=[line], log_formats=["(%.3f) %s; args=%s; alias=%s"])
        assert publish(record).logs == [f"{head}SELECT a FROM t WHERE b = '[masked]'"]
