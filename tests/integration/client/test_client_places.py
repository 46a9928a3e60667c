"""A logged error is named after the function that has the problem, and a dependency's summary of it is no error."""

import msgspec
import pytest

from aggregator.client.authors.follow_ups import FollowUps
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.integration.client.reports import count, report

HELPERS = """
import contextlib
def complain(text, *values, level=2):
    log.error(text, *values, stacklevel=level)
def complain_twice(text):
    complain(text, level=3)
class Audit(logging.Logger):
    def error(self, text, *values):
        super().error(text, *values)
class Tagged(logging.LoggerAdapter):
    def alarm(self, text):
        self.error(text)
class Scale:
    def error(self, text):
        log.error(text)
@contextlib.contextmanager
def timed(text):
    yield
    log.error(text, stacklevel=2)
def pass_on(text):
    log.handle(log.makeRecord("shop", 40, "other.py", 1, text, (), None, "elsewhere"))
"""
PLACES = {
    "log.error('no label')": "pack",
    "complain('no label')": "pack",
    "complain_twice('no label')": "pack",
    "Audit('audit').error('no label')": "pack",
    "Tagged(log).alarm('no label')": "pack",
    "with timed('no label'): pass": "pack",
    "complain('no label', level=1)": "complain",
    "Scale().error('no label')": "Scale.error",
    "pass_on('no label')": "pass_on",
}


def test_logged_error_is_named_after_the_frame_that_its_record_names(tmp_path):
    program = "".join(f"def pack():\n  {call}\npack(); aggregator.flush(60)\n" for call in PLACES)
    records = report(tmp_path, HELPERS + program)
    places = [each["exceptions"][0]["frames"][-1]["function"] for each in records]
    assert dict(zip(PLACES, places, strict=True)) == PLACES
    assert sign(msgspec.convert(records[1], ErrorRecord)).title == "Error: no label in program.pack"


@pytest.mark.long
@pytest.mark.parametrize("value", ["7", "TimeoutError()"])
def test_two_callers_of_a_helper_with_one_format_are_two_errors(tmp_path, value):
    program = "".join(
        f"def {name}(): complain('no label: %s', {value})\n{name}()\n" for name in ("pack", "ship")
    )
    records = report(tmp_path, HELPERS + program)
    assert [each["fingerprint"][-1] for each in records] == ["program.py.pack", "program.py.ship"]


@pytest.mark.long
def test_line_of_a_logging_helper_gives_way_to_what_its_caller_raises(tmp_path):
    program = "try: weigh()\nexcept KeyError:\n  complain('no weight')\n  raise LookupError('no weight')"
    assert count(report(tmp_path, HELPERS + program)) == {"LookupError": 1}


ENGINE = """
import logging
log = logging.getLogger("engine")
def run(task, *lines):
    try: task()
    except Exception: log.exception("Encountered exception during execution")
    for line in lines: say(line)
def say(line):
    log.error(line)
"""
SUMMARY = "Finished in state Failed(\"Flow run encountered an exception: KeyError: 'grams'\")"


@pytest.mark.long
@pytest.mark.parametrize(
    ("code", "lines"),
    [
        ("engine.run(weigh, SUMMARY)", 0),
        ("engine.run(weigh); log.warning('done'); engine.say(SUMMARY)", 0),
        ("engine.run(weigh, SUMMARY, SUMMARY)", 1),
        ("engine.run(weigh); log.error(SUMMARY)", 1),
        ("engine.run(weigh); other.say(SUMMARY)", 1),
        ("engine.run(weigh); threading.Thread(target=engine.say, args=[SUMMARY]).start()", 1),
        ("try: weigh()\nexcept KeyError: log.exception('why')\nlog.error(SUMMARY)", 1),
    ],
)
def test_only_the_next_line_of_the_same_dependency_and_thread_is_a_follow_up(tmp_path, code, lines):
    (root := tmp_path / "site-packages").mkdir()
    for name in ("engine", "other"):
        (root / f"{name}.py").write_text(ENGINE)
    head = f"sys.path.append({str(root)!r})\nimport engine, other, threading\nSUMMARY = {SUMMARY!r}\n"
    patient = "aggregator.client.authors.follow_ups._SECONDS = 600\n"
    found = count(report(tmp_path, head + patient + code))
    assert (found.pop("KeyError"), found.pop(SUMMARY, 0), found) == (1, lines, {})


@pytest.mark.parametrize(
    ("exception", "line", "seconds", "is_follow_up"),
    [
        (KeyError("grams"), "the run ended with KeyError", 0.9, True),
        (OSError("the scale is off"), "Failed('the scale is off')", 0.9, True),
        (OSError("it's off"), "Failed('it\\'s off')", 0.9, True),
        (KeyError("grams"), "the run ended with KeyError", 1.1, False),
        (KeyError("grams"), "cannot save the state of the run", 0.1, False),
        (KeyError("gram"), "the program has no LookupKeyError", 0.1, False),
        (OSError(), "the disk is full", 0.1, False),
    ],
)
def test_follow_up_comes_within_a_second_and_names_the_exception(exception, line, seconds, is_follow_up):
    follow_ups = FollowUps()
    follow_ups.add("engine", exception, 100.0)
    assert follow_ups.take("engine", line, 100.0 + seconds) is is_follow_up
