"""An error carries the lines of loguru and structlog: each message once, without its fields, and from INFO on."""

import textwrap

import msgspec
import pytest

from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord
from tests.integration.client.reports import report

HELPERS = """
import asyncio, io, logging.handlers, queue, loguru, structlog
from structlog import processors, stdlib
logging.basicConfig(level="DEBUG", stream=io.StringIO())
guru = loguru.logger

class ToLoguru(logging.Handler):
    def emit(self, record):
        guru.opt(exception=record.exc_info).log(record.levelname, self.format(record))

class ToLogging(logging.Handler):
    def emit(self, record):
        logging.getLogger(record.name).handle(record)

class ToLog:
    def write(self, text): log.info(text)
    def flush(self): pass

def use_structlog(*steps, **options):
    structlog.configure(processors=list(steps), **options)
    return structlog.get_logger("shop")

def use_stdlib(*steps):
    steps = stdlib.PositionalArgumentsFormatter(), *steps
    return use_structlog(*steps, wrapper_class=stdlib.BoundLogger, logger_factory=stdlib.LoggerFactory())

def weigh_parcel(logger, gap):
    logger = logger.bind(customer="Ada")
    logger.debug("the scale is ready")
    logger.info(f'weighing "{gap}"', "Żuk")
    logger.warning("the belt is slow", town="Bath")
    try: weigh()
    except KeyError: logger.exception(f"parcel {gap} was left out", 7)

def play(case, make):
    guru.remove()
    guru.add(io.StringIO())
    structlog.reset_defaults()
    with aggregator.scope(case=case):
        logger = make()
        weigh_parcel(logger, "{}" if logger is guru else "%s")
    aggregator.flush(60)
"""
LINES = [("INFO", 'weighing "Żuk"'), ("WARNING", "the belt is slow"), ("ERROR", "parcel 7 was left out")]
JSON = "processors.JSONRenderer()"
SETUPS = (
    "guru",
    "(guru.add(io.StringIO(), serialize=True), guru)[1]",
    "(guru.add(ToLogging(), format='{message} {extra}'), guru)[1]",
    "(guru.add(lambda line: log.info(line)), guru)[1]",
    "(guru.add(ToLog(), format='{extra}'), guru)[1]",
    "structlog.get_logger()",
    f"use_structlog({JSON}, logger_factory=structlog.WriteLoggerFactory())",
    f"use_structlog({JSON}, lambda _, __, text: text.encode(),"
    " logger_factory=structlog.BytesLoggerFactory())",
    f"use_structlog({JSON}, logger_factory=structlog.WriteLoggerFactory(ToLog()))",
    "use_structlog(processors.LogfmtRenderer(), logger_factory=lambda *_: guru)",
    "use_structlog(processors.KeyValueRenderer(), logger_factory=stdlib.LoggerFactory())",
    f"use_stdlib(processors.format_exc_info, {JSON})",
    "use_stdlib(stdlib.ProcessorFormatter.wrap_for_formatter)",
    "use_stdlib(stdlib.render_to_log_kwargs)",
)


def run_program(folder, code, options=""):
    return report(folder, HELPERS + textwrap.dedent(code), options)


def read_lines(record):
    """Return the level and the message of each log line."""
    return [(line.split()[1], line.partition(": ")[2]) for line in record.get("logs", [])]


def read_messages(record):
    return [message for _, message in read_lines(record)]


def test_error_has_each_message_once_and_no_fields(tmp_path):
    cases = "".join(f"play({number}, lambda: {setup})\n" for number, setup in enumerate(SETUPS))
    records = [each for each in run_program(tmp_path, cases) if each["type"] == "KeyError"]
    found = [(SETUPS[int(each["context"]["tags"]["case"])], read_lines(each)) for each in records]
    assert found == [(setup, LINES) for setup in SETUPS]


@pytest.mark.long
def test_line_that_another_thread_forwards_appears_once(tmp_path):
    (record,) = run_program(tmp_path, """
        sink = guru.add(ToLogging(), enqueue=True)
        guru.info("from loguru")
        guru.remove(sink)
        log.addHandler(ToLoguru())
        log.info("from logging")
        log.handlers = [logging.handlers.QueueHandler(records := queue.Queue())]
        listener = logging.handlers.QueueListener(records, ToLoguru())
        listener.start()
        for _ in range(2): log.info("through a queue")
        listener.stop()
        for _ in range(2): guru.info("repeated")
        aggregator.report("the scale is stuck")
    """)  # fmt: skip
    twice = ["through a queue"] * 2 + ["repeated"] * 2
    assert read_messages(record) == ["from loguru", "from logging", *twice]


@pytest.mark.long
def test_message_that_the_program_masks_or_drops_is_not_kept(tmp_path):
    (record,) = run_program(tmp_path, """
        def mask(logger, method, fields):
            if "health" in fields["event"]: raise structlog.DropEvent
            logging.getLogger("audit").info("a line was checked")
            return fields | {"event": fields["event"].replace("Иван", "***")}
        logger = use_structlog(mask, processors.JSONRenderer())
        logger.info("health is fine")
        logger.info("Иван has paid")
        use_stdlib(processors.JSONRenderer()).info("%(count)d parcels", {"count": 2})
        use_stdlib(processors.JSONRenderer()).info(customer="Ada")
        guru.patch(lambda record: record.update(message="*** has left")).info("Иван has left")
        aggregator.report("the scale is stuck")
    """)  # fmt: skip
    assert read_messages(record) == ["a line was checked", "2 parcels", "*** has left"]


@pytest.mark.long
def test_error_of_structlog_is_reported_although_its_arguments_do_not_match(tmp_path):
    (record,) = run_program(tmp_path, """
        logging.raiseExceptions = False
        steps = [stdlib.render_to_log_args_and_kwargs]
        structlog.configure(steps, stdlib.BoundLogger, logger_factory=stdlib.LoggerFactory())
        try: weigh()
        except KeyError as error: structlog.get_logger().exception("no weight:", error)
    """)  # fmt: skip
    assert (record["type"], read_messages(record)) == ("KeyError", ["no weight:"])


MILL = """
import loguru, structlog, logging
def grind(name):
    loguru.logger.info("grinding {}", name)
    loguru.logger.patch(lambda record: record.pop("template")).info("sifting {}", name)
    loguru.logger.info(f"packing {name}")
    structlog.get_logger().info("weighing %s", name)
    structlog.get_logger().info(f"labelling {name}")
    logging.getLogger("mill").info("sending %s", name)
async def store(name):
    await structlog.get_logger().ainfo(f"storing {name}")
"""


@pytest.mark.long
def test_lines_of_a_dependency_are_published_without_their_values(tmp_path):
    (root := tmp_path / "site-packages").mkdir()
    (root / "mill.py").write_text(MILL)
    (record,) = run_program(tmp_path, f"""
        sys.path.append({str(root)!r})
        import mill
        logging.root.addHandler(ToLoguru())
        logging.getLogger("asyncio").disabled = True
        mill.grind("Ada")
        async def main():
            await mill.store("Ada")
            await structlog.get_logger().ainfo("order %d is ready", 7)
        asyncio.run(main())
        guru.error("order {{}} is late", 8)
    """)  # fmt: skip
    public = select_public(msgspec.convert(record, ErrorRecord), everything=False)
    assert [line.split(" ", 2)[2] for line in public.logs] == [
        *("mill: grinding …", "mill: sifting …", "mill: weighing …", "mill: sending …"),
        *("__main__: order 7 is ready", "__main__: order 8 is late"),
    ]


@pytest.mark.long
def test_lines_stay_with_their_request(tmp_path):
    records = run_program(tmp_path, """
        def app(environ, start_response):
            guru.info("loguru serves {}", environ["name"])
            structlog.get_logger().info("structlog serves %s", environ["name"])
            if environ["name"] == "Bob": weigh()
        for name in ("Ann", "Bob", "Ann"):
            try: app({"name": name}, None)
            except KeyError: guru.exception("the request has failed")
        aggregator.report("outside")
    """)  # fmt: skip
    of_request = ["loguru serves Bob", "structlog serves Bob", "the request has failed"]
    assert list(map(read_messages, records)) == [of_request, []]


@pytest.mark.long
def test_no_lines_are_sent_if_they_are_turned_off(tmp_path):
    code = "play(0, lambda: guru); play(1, structlog.get_logger)"
    records = run_program(tmp_path, code, ", log_lines=0")
    assert [(each["type"], read_lines(each)) for each in records] == [("KeyError", [])] * 2
    assert "left out" not in str([each["context"] for each in records])
