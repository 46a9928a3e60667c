"""The same log call gives the same errors with every logger."""

import json
import textwrap

import msgspec
import pytest

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.integration.client.reports import report

HEAD = """
import asyncio, enum, io, itertools, os, types, loguru, structlog
from structlog import processors, stdlib
logging.basicConfig(stream=io.StringIO())
sys.stdout = io.StringIO()
guru = loguru.logger
guru.remove()
guru.add(io.StringIO())
requests = ("".join(letters) for letters in itertools.product("bcdfghjklm", repeat=4))

FAILED, late, TEXTS = "the scale is off", "the van is late", {"full": "the van is full"}
class Texts: TORN = "the label is torn"
class Event(enum.StrEnum): LOST = "parcel_lost"
texts = types.ModuleType("texts")
texts.WET = "the parcel is wet"

class Prefix(logging.LoggerAdapter):
    def process(self, msg, kwargs): return f"[{next(requests)}] {msg}", kwargs
class Suffix(logging.LoggerAdapter):
    def process(self, msg, kwargs): return f"{msg} (request {next(requests)})", kwargs
class Override(logging.LoggerAdapter):
    def log(self, level, msg, *args, **kwargs):
        msg = next(requests) + ": " + msg
        self.logger.log(level, msg, *args, **kwargs)
class Fixed(logging.LoggerAdapter):
    def process(self, msg, kwargs): return f"[billing] {msg}", kwargs
class Braces(logging.LoggerAdapter):
    def log(self, level, msg, *args): self.logger.log(level, msg.format(*args))
def add_request(record): record["message"] = f"[{next(requests)}] {record['message']}"
def use_stdlib(*steps):
    return structlog.wrap_logger(log, [*steps, processors.JSONRenderer()], stdlib.BoundLogger)
def complain(logger, text, *values): logger.error(text, *values)

def play(case, work, logger):
    with aggregator.scope(case=case):
        for parcel, name in ((4100, "alice"), (4101, "bob")):
            loop.run_until_complete(work(logger, parcel, name))
    aggregator.flush(60)
loop = asyncio.new_event_loop()
"""
ERROR, AWAITED = "logger.error({})", "await logger.aerror({})"
PLAIN, STRUCTLOG, STDLIB = ("log", ERROR), "structlog.get_logger()", "use_stdlib()"
FORMATTING = "use_stdlib(stdlib.PositionalArgumentsFormatter())"
# Each logger has the expression that makes it, and its call.
LOGGERS = (
    PLAIN,
    *((each, ERROR) for each in ("Prefix(log)", "Suffix(log)", "Override(log)", "Prefix(Suffix(log))")),
    ("logging.LoggerAdapter(log)", ERROR),
    ("Prefix(log)", "logger.log(logging.ERROR, {})"),
    ("Override(Prefix(log))", "logger.log(40, {},\n  extra=dict(town='Bath'))"),
    *((each, ERROR) for each in ("guru", "guru.bind(town='Bath')", "guru.opt(colors=True)")),
    ("guru.patch(add_request)", ERROR),
    ("guru", "logger.error({}, town='Bath')"),
    *((each, call) for each in (STRUCTLOG, STDLIB, FORMATTING) for call in (ERROR, AWAITED)),
    (STRUCTLOG, "logger.log(40, {}, town='Bath')"),
    (STRUCTLOG, "await logger.alog(40, {})"),
    (FORMATTING, "await logger.alog(40, {})"),
)
FORMATS = {"'parcel GAP of GAP is lost', parcel, name": "parcel GAP of GAP is lost"}
CONSTANTS = {
    "'no label'": "no label",
    "FAILED": "the scale is off",
    "late": "the van is late",
    "TEXTS['full']": "the van is full",
    "Texts.TORN": "the label is torn",
    "Event.LOST.value": "parcel_lost",
    "texts.WET": "the parcel is wet",
}
COMPUTED = (
    "f'parcel {parcel} is lost'",
    "f'customer {name} has no address'",
    "'parcel %d is lost' % parcel",
    "'parcel {} is lost'.format(parcel)",
    "'customer ' + name + ' has no address'",
)


def play(folder, cases, head=""):
    """Run each call twice, with other values. Return the records of each pair of a logger and a call."""
    program = HEAD + head
    for number, (logger, call) in enumerate(cases):
        body = textwrap.indent(call, " ")
        program += f"async def work(logger, parcel, name):\n{body}\nplay({number}, work, {logger})\n"
    found = {case: [] for case in cases}
    for record in report(folder, program, ", log_lines=2"):
        found[cases[int(record["context"]["tags"]["case"])]].append(record)
    return found


def sign_each(records):
    return [sign(msgspec.convert(each, ErrorRecord)) for each in records]


def write_call(logger, call, message):
    return logger, call.format(message.replace("GAP", "{}" if "guru" in logger else "%s"))


def test_each_logger_names_each_kind_of_message_alike(tmp_path):
    table = [(*logger, message) for logger in LOGGERS for message in (*FORMATS, *CONSTANTS, *COMPUTED)]
    found = play(tmp_path, [write_call(*row) for row in table])
    wrong = {}
    for logger, call, message in table:
        records = found[write_call(logger, call, message)]
        signed = sign_each(records)
        is_logging = "guru" not in logger and "struct" not in logger and "stdlib" not in logger
        if message in FORMATS or (message in CONSTANTS and not is_logging):
            format = write_call(logger, "{}", (FORMATS | CONSTANTS)[message])[1]
            is_right = all(each["fingerprint"] == [format, "program.py.work"] for each in records)
        else:
            plain = sign_each(found[write_call(*PLAIN, message)])
            is_right = {each.name for each in signed} == {each.name for each in plain}
        is_one = len({each.name for each in signed}) == 1 and sum(each["count"] for each in records) == 2
        if not (is_right and is_one and signed[0].title.endswith(" in program.work")):
            wrong[logger, call, message] = [each.title for each in signed]
    assert wrong == {}


HANDLER = "try: weigh()\nexcept KeyError as error: "
# Each call has the first part of its fingerprint, and its title.
SPECIAL = {
    ("guru", "logger.error('no van for {who}', who=parcel)"): ("no van for {who}", "no van for <n>"),
    ("guru.opt(lazy=True)", "logger.error('no van for {}', lambda: parcel)"): (
        "no van for {}",
        "no van for <n>",
    ),
    ("guru.opt(colors=True)", "logger.error('<red>no van</>')"): ("<red>no van</>", "no van"),
    ("guru.opt(colors=True)", "logger.error(f'<red>no van {parcel}</>')"): (None, "no van <n>"),
    ("guru", "logger.error(t'no van {parcel}')"): (None, "no van <n>"),
    ("guru.opt(depth=1)", "complain(logger, 'no van')"): ("no van", "no van"),
    ("guru.opt(depth=1)", "complain(logger, f'no van {parcel}')"): (None, "no van <n>"),
    (STRUCTLOG, "logger.error(Event.LOST, parcel=parcel)"): ("parcel_lost", "parcel_lost"),
    (STRUCTLOG, "logger.error('no van for %(who)s', dict(who=parcel))"): (
        "no van for %(who)s",
        "no van for <n>",
    ),
    (STRUCTLOG, "text = f'no van {parcel}'; logger.error(text)"): (None, "no van <n>"),
    (STRUCTLOG, "await logger.aerror(\n  f'no van for {name} today'\n)"): (None, "no van for … today"),
    (STDLIB, "logger.error(parcel=parcel)"): ("None", "None"),
    ("Prefix(log)", "logger.error('%s: %s', 'no van', parcel)"): (None, "no van: <n>"),
    ("Prefix(log)", "text = f'no van {parcel}'; logger.log(40, text)"): (None, "no van <n>"),
    ("Prefix(log)", "level, text = 40, 'no van'; logger.log(level, text)"): (None, "no van"),
    ("Suffix(log)", "values = [parcel]; logger.log(40, 'no van %d', *values)"): (
        "no van %d",
        "no van <n>",
    ),
    ("Prefix(log)", "logger.error(Event.LOST)"): (None, "parcel_lost"),
    ("Braces(log)", "logger.error('no van for {}', parcel)"): ("no van for {}", "no van for <n>"),
    ("Fixed(log)", "logger.error('no van')"): (None, "[billing] no van"),
}
AWAITED_EXCEPTIONS = [
    (logger, HANDLER + call)
    for logger in (STRUCTLOG, FORMATTING)
    for call in ("await logger.aexception('no weight')", "await logger.aerror('no weight: %s', error)")
]


def test_special_calls_of_each_logger_are_one_error(tmp_path):
    found = play(tmp_path, [*SPECIAL, *AWAITED_EXCEPTIONS])
    seen = {
        case: (
            records[0].get("fingerprint", [None])[0],
            signed[0].title,
            len({each.name for each in signed}),
        )
        for case, records in found.items()
        for signed in [sign_each(records)]
    }
    expected = {
        case: (format, f"Error: {title} in program.work", 1) for case, (format, title) in SPECIAL.items()
    }
    assert seen == expected | dict.fromkeys(
        AWAITED_EXCEPTIONS, (None, "KeyError: 'grams' in program.weigh", 1)
    )
    assert all(each["handled"] for records in found.values() for each in records)
    first, _ = found["Prefix(log)", "logger.error('%s: %s', 'no van', parcel)"]
    assert first["context"]["logged"] == "[bbbb] no van: 4100"


MASKS = """
def mask(text): return text.replace("96426", "***")
class Masking(logging.LoggerAdapter):
    def process(self, msg, kwargs): return f"[{next(requests)}] {mask(msg)}", kwargs
def mask_record(record):
    record.msg = mask(record.msg)
    return True
filtered = logging.Logger("filtered")
filtered.addHandler(handler := logging.StreamHandler(io.StringIO()))
handler.addFilter(mask_record)
patched = guru.patch(lambda record: record.update(message=mask(record["message"])))
steps = [lambda _, __, fields: fields | {"event": mask(fields["event"])}, processors.JSONRenderer()]
"""


@pytest.mark.long
def test_value_that_the_program_masks_in_an_f_string_is_not_sent(tmp_path):
    loggers = (
        *((each, ERROR) for each in ("filtered", "Prefix(filtered)", "Masking(log)", "patched")),
        ("Masking(log)", "logger.log(40, {})"),
        ("structlog.wrap_logger(None, steps)", ERROR),
        ("structlog.wrap_logger(None, steps)", AWAITED),
        ("use_stdlib(steps[0])", ERROR),
    )
    messages = "f'no chart for {48213 * 2}'", "f'no chart for {48213 * 2} in GAP', name"
    cases = [
        (logger, call.format(message.replace("GAP", "{{}}" if logger == "patched" else "%s")))
        for logger, call in loggers
        for message in messages
    ]
    found = play(tmp_path, cases, MASKS)
    assert [
        case for case, records in found.items() if not records or "96426" in json.dumps(records)
    ] == []
