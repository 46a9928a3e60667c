"""Fuzzes each kind of text that the node reduces before it leaves the fleet."""

from aggregator.grouping.patterns.postal_addresses import mask_address
from aggregator.publishing.records import Publisher, publish_record
from aggregator.publishing.titles import is_published_form, publish_title, reduce_masked
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame

VALUE = "Zorbatrix"  # It is neither code nor a technical term.
SOURCE = 'raise TypeError(f"cannot read {text} today")'


def publish(message="failed", source="", **fields):
    exception = ExceptionInfo("TypeError", frames=[Frame("read", "shop", "shop.py", 3, True, source)])
    record = ErrorRecord(message=message, exceptions=[exception], **fields)
    return publish_record(record, everything=False)


PUBLISHED = {
    "message": lambda text: publish(text, "read()").message,
    "gap": lambda text: publish(f"cannot read {text} today", SOURCE).message,
    "quotation": lambda text: publish(f"cannot read `{text}`").message,
    "log line": lambda text: publish(logs=[text]).logs[0:1],
    "own format": lambda text: publish(logs=[f"got {text}"], own_formats=["got …"]).logs[0:1],
    "field": lambda text: publish(context={"note": text}).context,
    "key": lambda text: publish(context={text: 1}).context,
    "command": lambda text: publish(context={"command": f"run {text}"}).context,
    "known value": lambda text: publish(text, log_fields={"args.0": text}).message,
    "title": lambda text: publish_title(f"TypeError: {text} in shop.read", None),
    "pattern": lambda text: reduce_masked(text, Publisher(None)),
    "earlier title": lambda text: is_published_form(text, text),
    "address": lambda text: mask_address.__wrapped__(f"cannot ship to <n> {text}") != text,
}
# Each piece begins or continues one kind of token, phrase or quoted code.
ROWS = (
    *(
        "0 1 ",
        "1-",
        "1,",
        "1.",
        "1x",
        "1:",
        "1e",
        "(1, ",
        "[1,",
        "+1 ",
        "(123) ",
        "1.1a",
        "1.1-1",
        "1 s ",
        "0x1 ",
    ),
    *(
        "a ",
        "a.",
        "a/",
        "a\\",
        "a=",
        "a:",
        "a@",
        "aB",
        "A_",
        "a1",
        "Ada ",
        "I ",
        "not a ",
        "… ",
        "<n> ",
        "a1234-",
    ),
    *(
        "'a ",
        "'a' ",
        '"a\\"',
        "`",
        "\u201c",
        "a'",
        "a://",
        "a://a.",
        "a:a@",
        "::",
        "--a",
        "9 Mar ",
        "张",
    ),
    *(
        "ASSERT(",
        "Assertion `",
        "Check failed: a == ",
        "columns ['a', ",
        "Couldn't cast\na: ",
        "not A ",
        "<a",
        "a\n  ",
    ),
)


def text(data: bytes) -> None:
    """Any text can be published, and a name at its beginning never is."""
    given = f"{VALUE} and {data.decode(errors='replace')}"
    for kind, work in PUBLISHED.items():
        published = str(work(given))
        # The text may repeat the name where it counts as code, as in `no attribute 'Zorbatrix'`.
        if VALUE.lower() not in given[len(VALUE) :].lower():
            assert VALUE not in published, kind


SEEDS = (
    b"""order 17 of 'Ada' failed: [Errno 2] No such file: "/app/config/a.rego" at 52.5163, 13.3777 (32, 1024)""",
    b"GET https://a.example/b?c=d from 10.0.0.7:5432, I was away\n  at a.b.C.d(C.java:3)",
    "".join(ROWS).encode(),
)
