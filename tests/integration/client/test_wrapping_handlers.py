"""The library, sentry-sdk and a printed traceback agree on which exceptions wrap a bug without `from`."""

import json
from collections import defaultdict

import msgspec
import pytest

from aggregator.records.record import ErrorRecord, complete
from aggregator.records.sentry import read_event
from aggregator.signature import sign
from tests.integration.client.reports import report

pytestmark = pytest.mark.long

PROGRAM = """
import asyncio, dataclasses, json, socket, anyio, requests, trio
from sentry_sdk.utils import event_from_exception

class Refused(Exception):
    @classmethod
    def because(cls, error):
        return cls("no weight")
@dataclasses.dataclass(frozen=True)
class Parcel:
    grams: int = 0
    label: str = ""
def measure():
    return dict()["inches"]
def refuse():
    raise Refused("no weight")
async def export():
    await anyio.sleep(30)
async def resize():
    await anyio.sleep(30)
async def limit(task):
    with anyio.fail_after(0):
        await task()

def fixed_text(second):
    try:
        (measure if second else weigh)()
    except Exception:
        raise Refused(
            "no weight"
        )
def same_text(second):
    try:
        (measure if second else weigh)()
    except Exception as error:
        raise Refused(str(error))
def factory(second):
    try:
        (measure if second else weigh)()
    except Exception as error:
        raise Refused.because(error)
def anyio_limit(second):
    anyio.run(limit, resize if second else export)
def trio_limit(second):
    anyio.run(limit, resize if second else export, backend="trio")

def lookup(second):
    try:
        return {}["inches"] if second else {}["grams"]
    except KeyError:
        raise Refused("no weight")
def comprehension(second):
    try:
        return [{}["inches"] if second else {}["grams"] for _ in "a"]
    except KeyError:
        raise Refused("no weight")
def library(second):
    try:
        json.loads("{" if second else "")
    except ValueError:
        raise Refused("no JSON")
def parse(text):
    return json.loads(text)
def parser(second):
    try:
        parse("{" if second else "")
    except ValueError:
        raise Refused("no JSON")
def generated(second):
    try:
        delattr(Parcel(), "grams") if second else setattr(Parcel(), "label", "")
    except AttributeError:
        raise Refused("it is sealed")
def disowned(second):
    try:
        (measure if second else weigh)()
    except Exception:
        raise Refused("no weight") from None
def crash(second):
    try:
        (measure if second else weigh)()
    except Exception as error:
        raise Refused(error.reason)
def callee(second):
    try:
        (measure if second else weigh)()
    except Exception:
        refuse()
def connection(second):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        requests.get(f"http://127.0.0.1:{closed.getsockname()[1]}/")

with open("FOLDER/others", "w") as others:
    for name in CASES:
        for second in (False, True):
            try:
                globals()[name](second)
            except Exception as error:
                aggregator.capture(error)
                aggregator.flush(60)
                event = event_from_exception(error)[0] | {"platform": "python"}
                print(json.dumps([name, event, traceback.format_exc()], default=str), file=others)
"""
TITLES = {
    "fixed_text": ["Refused: no weight in program.measure", "Refused: no weight in program.weigh"],
    "same_text": ["KeyError: 'grams' in program.weigh", "KeyError: 'inches' in program.measure"],
    "factory": ["Refused: no weight in program.measure", "Refused: no weight in program.weigh"],
    "anyio_limit": ["TimeoutError in program.export", "TimeoutError in program.resize"],
    "trio_limit": ["TimeoutError in program.export", "TimeoutError in program.resize"],
    # These keep one name, whatever they have caught.
    "lookup": ["Refused: no weight in program.lookup"],
    "comprehension": ["Refused: no weight in program.comprehension"],
    "library": ["Refused: no JSON in program.library"],
    "parser": ["Refused: no JSON in program.parse"],
    "generated": ["Refused: it is sealed in program.generated"],
    "disowned": ["Refused: no weight in program.disowned"],
    "crash": ["AttributeError: 'KeyError' object has no attribute 'reason' in program.crash"],
    "callee": ["Refused: no weight in program.refuse"],
    "connection": ["ConnectionError: Max retries exceeded (NewConnectionError) in program.connection"],
}


def test_only_a_handler_that_hides_a_bug_of_the_program_is_named_after_that_bug(tmp_path):
    records = report(
        tmp_path, PROGRAM.replace("FOLDER", str(tmp_path)).replace("CASES", repr(list(TITLES)))
    )
    others = map(json.loads, (tmp_path / "others").read_text().splitlines())
    found = defaultdict(dict)
    for record, (case, event, text) in zip(records, others, strict=True):
        own = sign(msgspec.convert(record, ErrorRecord))
        printed = complete(ErrorRecord(message="failed", stack_trace=text))
        assert sign(read_event(event)).name == own.name, case
        assert sign(printed).where == own.where, case
        found[case][own.name] = own.title
    assert {case: sorted(titles.values()) for case, titles in found.items()} == TITLES
