"""The library reads a line as the program's own filters and processors have left it."""

import json
import textwrap

import pytest

from tests.integration.client.reports import count, report

HELPERS = """
import io, re, loguru, structlog
guru, calls = loguru.logger, []
guru.remove()
number = "PAT-" + str(48213 * 2)
def mask(text):
    calls.append(text)
    return re.sub(r"PAT-\\d+", "[patient]", text)
def mask_record(record):
    record.msg, record.args = mask(record.getMessage()), ()
    if hasattr(record, "patient"): record.patient = "[patient]"
    return True
def mask_message(record):
    record["message"] = mask(record["message"])
    return True
def add_handler(*filters, kind=logging.StreamHandler):
    handler = kind(io.StringIO())
    for each in filters: handler.addFilter(each)
    logging.root.addHandler(handler)
    logging.root.setLevel("INFO")
class ToLoguru(logging.StreamHandler):
    def emit(self, record): guru.log(record.levelname, record.getMessage())
def play(logger, gap, **fields):
    logger.info(f"loading {gap}", number)
    logger.error(f"no chart for {gap}", number, **fields)
    aggregator.report(f"the filter ran {len(calls)} times", logs=[])
"""


def run_program(folder, code):
    return report(folder, HELPERS + textwrap.dedent(code))


@pytest.mark.parametrize(
    "code",
    [
        "add_handler(); add_handler(mask_record); play(log, '%s', extra={'patient': number})",
        pytest.param(
            "guru.add(io.StringIO()); add_handler(mask_record, kind=ToLoguru); play(log, '%s')",
            marks=pytest.mark.long,
        ),
        pytest.param(
            "guru.add(io.StringIO()); guru.add(io.StringIO(), filter=mask_message); play(guru, '{}')",
            marks=pytest.mark.long,
        ),
    ],
    ids=["second handler", "forwarding handler", "second sink"],
)
def test_value_that_a_filter_masks_is_not_sent(tmp_path, code):
    records = run_program(tmp_path, code)
    assert count(records) == {"no chart for [patient]": 1, "the filter ran 2 times": 1}
    assert "96426" not in json.dumps(records)
    assert [line.partition(": ")[2] for line in records[0]["logs"]] == [
        "loading [patient]",
        "no chart for [patient]",
    ]
    assert records[0]["fingerprint"][0] in ("no chart for %s", "no chart for {}")


@pytest.mark.long
@pytest.mark.parametrize(
    "setup",
    [
        "guru.add(io.StringIO(), filter=mask_message)",
        "guru.add(io.StringIO()); guru.configure(patcher=mask_message)",
    ],
    ids=["filter", "patcher"],
)
def test_f_string_that_loguru_masks_is_not_the_fingerprint(tmp_path, setup):
    (record,) = run_program(tmp_path, setup + '; guru.error(f"no chart for {number}")')
    assert (record["message"], record.get("fingerprint")) == ("no chart for [patient]", None)


@pytest.mark.long
def test_arguments_that_a_filter_masks_in_place_are_not_sent(tmp_path):
    (record,) = run_program(tmp_path, """
        add_handler(lambda record: record.args.update(patient="unknown") or True)
        log.error("no chart for %(patient)s", {"patient": number})
    """)  # fmt: skip
    assert record["message"] == "no chart for unknown"


@pytest.mark.long
def test_handler_that_adds_colours_or_drops_the_exception_changes_nothing(tmp_path):
    sentence, shown = run_program(tmp_path, """
        def decorate(record):
            record.msg, record.levelname = f"\\x1b[31m[ward] {record.msg}", "\\x1b[31mERROR"
            record.exc_info, record.colour = None, "red"
            return True
        add_handler(decorate)
        log.error("no chart for %s", "bed 7")
        try: weigh()
        except KeyError: log.exception("no weight")
    """)  # fmt: skip
    assert (sentence["message"], sentence["fingerprint"][0]) == ("no chart for bed 7", "no chart for %s")
    assert sentence["logs"][0].endswith(" ERROR shop: no chart for bed 7")
    assert (shown["type"], shown.get("log_fields")) == ("KeyError", None)


@pytest.mark.long
def test_error_of_structlog_keeps_only_what_its_line_shows(tmp_path):
    masked, quoted = run_program(tmp_path, """
        def hide(logger, method, fields):
            return {name: mask(str(value)) for name, value in fields.items() if name != "birth"}
        structlog.configure(processors=[hide, structlog.processors.JSONRenderer()])
        logger = structlog.get_logger().bind(ward="north")
        logger.error("no chart for %s", number, previous=number, birth=19840309, bed=7)
        structlog.configure(processors=[structlog.processors.LogfmtRenderer()])
        structlog.get_logger().error('the ward\\'s "Żuk" is full\\nsince C:\\\\new')
    """)  # fmt: skip
    assert (masked["message"], masked["log_fields"]) == ("no chart for …", {"bed": "7", "ward": "north"})
    assert "96426" not in json.dumps(masked)
    assert quoted["message"] == 'the ward\'s "Żuk" is full\nsince C:\\new'


@pytest.mark.long
def test_each_sink_gets_each_line_once_although_another_sink_logs_or_fails(tmp_path):
    records = run_program(tmp_path, """
        lines = []
        def audit(line):
            lines.append(f"first: {line.record['message']}")
            guru.bind(audit=True).info("audit")
        def fail(line): raise OSError("the disk is gone")
        guru.add(audit, filter=lambda record: not record["extra"])
        guru.add(lambda line: lines.append(f"second: {line.record['message']}"))
        guru.add(fail, level="ERROR", catch=False)
        try: guru.error("no chart")
        except OSError: aggregator.report(", ".join(lines))
    """)  # fmt: skip
    assert count(records) == {"no chart": 1, "first: no chart, second: audit, second: no chart": 1}


@pytest.mark.parametrize(
    "code",
    [
        "add_handler(mask_record, kind=Exit); logger = log",
        pytest.param("guru.add(leave, filter=mask_message); logger = guru", marks=pytest.mark.long),
        pytest.param(
            "guru.add(leave); add_handler(mask_record, kind=ToLoguru); logger = log",
            marks=pytest.mark.long,
        ),
    ],
    ids=["handler", "sink", "forwarded"],
)
def test_error_is_reported_although_its_handler_ends_the_process(tmp_path, code):
    (record,) = run_program(tmp_path, f"""
        import atexit, os
        atexit.register(aggregator.report, "the process has ended normally")
        def leave(line):
            try: os._exit(0)
            except: pass
        class Exit(logging.StreamHandler):
            emit = staticmethod(leave)
        {code}
        def admit(): logger.critical("no chart for " + number)
        admit()
        aggregator.report("the program has continued")
    """)  # fmt: skip
    assert (record["message"], record.get("count", 1)) == ("no chart for [patient]", 1)
    assert record["exceptions"][0]["frames"][-1]["function"] == "admit"
