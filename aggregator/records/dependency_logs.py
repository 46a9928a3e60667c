"""Removes the values from the log lines of dependencies before these lines leave the fleet.

Libraries log the arguments of jobs, scraped items and request paths without being asked. No list of such libraries is
complete, so our library marks each line that a dependency wrote, and sends its format string. Only that string is
published: `Failed to process message …`.

Sentry SDKs, earlier releases of our library and their stored samples have no marks. For them, `_LOGGERS` decides.
"""

import re

from msgspec.structs import replace

from aggregator.output.http_status import find_status
from aggregator.records.breadcrumbs import LINE_HEAD, outline_query, outline_request
from aggregator.records.record import MESSAGE, ErrorRecord
from aggregator.records.sentry_message import GAP
from aggregator.redact.gaps import OMITTED

# Each name also covers the loggers below it.
_LOGGERS = (
    *("asyncio", "celery", "kombu", "dramatiq", "rq.worker", "scrapy"),
    *("sqlalchemy", "django.db.backends"),
    *("urllib3", "httpcore", "httpcore2", "botocore", "boto3", "s3transfer"),
    *("aiohttp.access", "gunicorn.access", "hypercorn.access", "tornado.access", "uvicorn.access"),
    *("django.channels.server", "django.request", "django.server", "werkzeug"),
)
_PREFIXES = tuple(f"{name}." for name in _LOGGERS)
_PROGRAM_PREFIXES = ("celery.task.", "celery.redirected.")  # The program's tasks write to these loggers.
# Our library reports a log call without an exception as an exception of this module.
_LOG_CALL_MODULE = "aggregator.client.hooks"
_HTTPX_REQUEST = "HTTP Request: "
_DRAMATIQ_ARGUMENTS = "Received args="  # Dramatiq writes this line to the logger of the actor.
_COMPARED_CHARS = 30  # The ends of a log line and of `context.logged` may be cut and masked differently.

_CLOCK = re.compile(r"\A\d\d:\d\d:\d\d\.\d{3} ")
_WORD = re.compile(r"[^\W\d_]{2}")
# urllib3 and access logs quote the request line. Werkzeug adds colours to it.
_REQUEST = re.compile(
    r'(?:\A(?P<origin>https?://\S{1,300}+) )?"(?:\x1b\[\d{1,2}m){0,3}(?P<method>[A-Z]{3,7}) '
    r'\S{1,2000}+ HTTP/[^\s"]{1,12}+" (?P<status>\d{3})\b'
)
_TORNADO_FORMAT = "%d %s %.2fms"
_TORNADO_REQUEST = re.compile(r"\A(?P<status>\d{3}) (?P<method>[A-Z]{3,7}) ")
_HTTPX_LINE = re.compile(rf"\A{_HTTPX_REQUEST}[A-Z]{{3,7}} ")
_DJANGO_DURATION = re.compile(r"\A\(\d{1,6}\.\d{3}\) ")
# The outline of SQL keeps unquoted words, so a sentence such as `Update from Ada` must not pass for SQL.
_SQL = re.compile(
    r"\A\s*+(?:SELECT\s.{1,2000}?\sFROM\s|INSERT INTO\s|UPDATE \S{1,200}+\s++SET\s|DELETE FROM\s)",
    re.DOTALL,
)


def outline_dependency_logs(record: ErrorRecord) -> ErrorRecord:
    """Return the record without the values that dependencies have logged."""
    message, context = outline_message(record), dict(record.context)
    if isinstance(context.get("logged"), str):
        context["logged"] = outline_logged(record)
    formats = record.align_log_formats() or list(map(_guess_format, record.logs))
    lines = (
        _outline_line(line, format, is_marked=bool(record.log_formats))
        for line, format in zip(record.logs, formats, strict=True)
    )
    logs = [line for line in lines if line is not None]
    if (message, context, logs) == (record.message, record.context, record.logs):
        return record
    # The fingerprint of a log call contains its first argument, which may be an f-string.
    is_call = message != record.message or record.logged_format == ""
    fingerprint = [OMITTED] * len(record.fingerprint) if is_call else record.fingerprint
    return replace(
        record,
        message=message,
        context=context,
        logs=logs,
        log_formats=[],
        fingerprint=fingerprint,
    )


def outline_message(record: ErrorRecord) -> str:
    """Return the message. If a dependency has logged it, its arguments are left out."""
    format = record.message_format
    if format is None:
        format = _read_format_from_fingerprint(record)
    if format is None:
        return record.message
    outline = _outline_text(record.message, format) or "logged by a dependency"
    # Each HTTP status is a separate error, so the titles must differ, too.
    status = find_status(record.message, outline)
    return f"{outline} (HTTP {status})" if status else outline


def outline_logged(record: ErrorRecord) -> str:
    """Return the public form of the sentence with which the exception was logged. It may be empty."""
    logged = record.context.get("logged")
    if not isinstance(logged, str):
        return ""
    if record.logged_format is not None:
        return _outline_text(logged, record.logged_format.partition("\n")[0])
    if record.log_formats:
        return logged
    # Only the log line that repeats the sentence names its logger.
    lines = (line for line in record.logs if f": {logged[:_COMPARED_CHARS]}" in line)
    is_dependency = any(_guess_format(line) is not None for line in lines)
    return _outline_text(logged, "") if is_dependency else logged


def choose_message_format(format: str, logger: str) -> str | None:
    """Return the `message_format` of an unmarked log call with arguments, or None if its message may be published."""
    if not _is_dependency(logger) or not GAP.search(format) or not _outline_format(format):
        return None
    if logger.startswith("werkzeug"):  # Its format begins with the client's address and the date.
        return format.rpartition("] ")[2]
    return format


def _read_format_from_fingerprint(record: ErrorRecord) -> str | None:
    """The fingerprint of a log call begins with its format string, and its logger or function."""
    if len(record.fingerprint) < 2:
        return None
    if record.exceptions and (first := record.exceptions[0]).type != MESSAGE:
        is_own_code = any(frame.in_app for frame in first.frames)
        if first.module != _LOG_CALL_MODULE or is_own_code:
            return None
    return choose_message_format(record.fingerprint[0], record.fingerprint[1])


def _is_dependency(logger: str) -> bool:
    name = f"{logger}."
    return name.startswith(_PREFIXES) and not name.startswith(_PROGRAM_PREFIXES)


def _guess_format(line: str) -> str | None:
    """An unmarked line of a known logger is treated like a marked line whose format string is unknown."""
    head = LINE_HEAD.match(line)
    if head is None or head["type"]:
        return None
    is_known = _is_dependency(head["category"]) or line.startswith(_DRAMATIQ_ARGUMENTS, head.end())
    return "" if is_known else None


def _outline_line(line: str, format: str | None, *, is_marked: bool) -> str | None:
    """Return the public form of a line, or None if it has no words left."""
    head = LINE_HEAD.match(line)
    # A line loses its time, level and logger if it is part of a secret that spans several lines.
    if head is None or (is_marked and not _CLOCK.match(line)):
        return line if format is None else None
    text = line[head.end() :]
    is_request = _HTTPX_LINE.match(text) if is_marked else text.startswith(_HTTPX_REQUEST)
    if format is None and not is_request:
        return line
    outline = _outline_text(text, format or "", head["category"])
    return head[0] + outline if outline else None


def _outline_text(text: str, format: str, logger: str = "") -> str:
    if text == format:
        return text
    if text.startswith(_HTTPX_REQUEST):
        return outline_request(text)
    if format == _TORNADO_FORMAT and (request := _TORNADO_REQUEST.match(text)):
        return f"{request['method']} answered with HTTP {request['status']}"
    if logger == "django.db.backends" and (duration := _DJANGO_DURATION.match(text)):
        return outline_query(text[duration.end() :].partition("; args=")[0])
    if outline := _outline_format(format):
        return outline
    if request := _REQUEST.search(text):
        return outline_request(f"{request['method']} {request['origin'] or '/'} {request['status']}")
    is_sql = logger.startswith("sqlalchemy.engine") or _SQL.match(text)
    return outline_query(text) if is_sql else ""


def _outline_format(format: str) -> str:
    """Return the format string with an ellipsis for each argument, or an empty text if it has no words."""
    outline = GAP.sub(lambda gap: "%" if gap[0] == "%%" else OMITTED, format).strip()
    # In the format of an access log, the protocol is the only word.
    return outline if _WORD.search(outline.replace("HTTP/", "")) else ""
