"""No name, sentence, postcode or long number of a customer reaches GitHub or a chat, although the fleet has them."""

import json
import re
import sys
from contextlib import ExitStack
from random import Random

import pytest

from node.ingest.sentry import load_key
from tests import forked
from tests.fleet.founding import HOST, reserve
from tests.fleet.shop import eventually
from tests.seeds import seeds

# Several of these names are also ordinary words or technical terms.
FIRST_NAMES = "Ada Mark Grace Will Max Rose Bill Hunter Harmony Xi José Иван Siobhán Anne-Marie"
LAST_NAMES = (
    "Okafor Long Page Hill Brown Smith Driver Black Müller O'Brien McDonald Петров Lu Nakamura-Lee"
)
# Each of these words is a technical term, so only its place shows that a sentence is a value.
NOTE_WORDS = "please leave parcel behind under near second floor green box week before after hold outside small back"
NOTES = """
import json, logging, aggregator, loguru
logging.basicConfig(level="INFO")
aggregator.install("parcels")
log, notes = logging.getLogger("parcels"), iter(json.load(open("notes.json")))

class Refused(Exception):
    def __init__(self, note):
        super().__init__(f"the return is not possible: {note}")

def word(note):
    return "cannot schedule " + note

def deliver():
    raise LookupError(f"no driver reads {next(notes)} today")

def quote():
    raise ValueError("unknown wish {!r}".format(next(notes)))

def wrap():
    try:
        raise Refused(next(notes))
    except Refused as error:
        log.info("giving up: %s", error)
        raise RuntimeError(error) from error

def schedule(note):
    log.info(word(note[:30]))
    raise TimeoutError(word(note))

log.info("the customer wrote %s", next(notes))
log.info(f"reading {next(notes)}")
loguru.logger.info(t"printing {next(notes)} now")
for job in (deliver, quote, wrap):
    try: job()
    except Exception: aggregator.capture()
log.error("cannot label %s", next(notes))
note = next(notes)
try: schedule(note)
except Exception: aggregator.capture(context={"wishes": [note]})
aggregator.flush(60)
"""
PROGRAM = """
import json, logging, sys, threading, aggregator, loguru, structlog
logging.basicConfig(level="INFO")
aggregator.install("clinic", with_variables=True)
log, values = logging.getLogger("clinic"), iter(json.load(open("values.json")))
def take():
    return next(values)

log.info("reminding %s today", take())
log.info(f"{take()} has checked in")
log.info(take())
loguru.logger.info("weighing {}", take())
structlog.get_logger().info(f"measuring {take()}")

def insure(patient):
    try:
        raise KeyError(take())
    except KeyError as error:
        error.add_note(f"the case of {take()}")
        raise LookupError(f"no insurance covers {patient} here") from error

def admit():
    text = take() + " is not on the list"
    raise PermissionError(text)

def weigh():
    return int(take(), 2)

def fetch():
    page, file = take().replace(" ", "%20"), take().replace(" ", "_")
    raise OSError(f"cannot fetch https://lab.example/{page} into data/{file}.csv")

with aggregator.scope(patient=take()):
    try: insure(take())
    except LookupError: log.exception("cannot insure %s", take(), extra={"doctor": take()})
try: admit()
except OSError: aggregator.capture(context={"result": take(), "visits": {take(): [take()]}, "task": {"id": take()}})
try: fetch()
except OSError: aggregator.capture(fingerprint=[take()], logs=[f"nothing for {take()}"])
log.error("no chart for %s", take())
aggregator.report(f"no bed for {take()}", context={take(): 3})
thread = threading.Thread(target=weigh, name=take()); thread.start(); thread.join()
aggregator.flush(60)
"""
SENTRY = """
import json, logging, sys, sentry_sdk
from sentry_sdk.integrations.logging import LoggingIntegration
logging.basicConfig(level="INFO")
sentry_sdk.init(sys.argv[1], integrations=[LoggingIntegration()], auto_enabling_integrations=False, shutdown_timeout=60)
tag, transaction, line, message, *_ = json.load(open("values.json"))
sentry_sdk.set_tag("doctor", tag)
sentry_sdk.get_current_scope().set_transaction_name(f"visit {transaction}")
logging.info("opening %s", line)
raise PermissionError(f"the ward has barred {message}")
"""
SCRIPT = 'echo "importing $1" >&2; echo "error: $2 has no pharmacy" >&2; exit 1'
NOTE_SCRIPT = 'echo "error: cannot print $1" >&2; exit 1'
ERRORS = 14


def draw_value(random):
    kinds = (
        lambda: " ".join(random.choice(names.split()) for names in (FIRST_NAMES, LAST_NAMES)),
        lambda: str(random.randrange(10**6, 10 ** random.randrange(7, 13))),
        lambda: str(random.randrange(10**4, 10**5)),  # a postcode
        lambda: ", ".join(f"{random.randrange(1, 90)}.{random.randrange(1_000, 10_000)}" for _ in "xy"),
    )
    return random.choice(kinds)()


def list_triples(text):
    words = re.findall(r"\w+", text)
    return {tuple(words[at : at + 3]) for at in range(len(words) - 2)}


@pytest.mark.parametrize("seed", seeds(0, 1, 12))
def test_no_request_to_github_or_a_chat_has_a_planted_value(shop, start, tmp_path, seed):
    random = Random(seed)
    values = [draw_value(random) for _ in range(30)]
    (tmp_path / "values.json").write_text(json.dumps(values))
    wishes = [" ".join(random.sample(NOTE_WORDS.split(), random.randrange(3, 8))) for _ in range(9)]
    (tmp_path / "notes.json").write_text(json.dumps(wishes))
    programs = {"clinic.py": PROGRAM, "parcels.py": NOTES, "ward.py": SENTRY}
    for name, text in (programs | {"load.sh": SCRIPT, "label.sh": NOTE_SCRIPT}).items():
        (tmp_path / name).write_text(text)
    told = tmp_path / "told"
    told.touch()
    chat = {"notify.command": ["sh", "-c", f"cat >> {told}"], "notify.interval": "10ms"}
    with ExitStack() as stack:
        address = f"{HOST}:{reserve(stack)}"
        node = start({"sentry.listen": address, "bundle.threshold": 1, **chat})
    dsn = f"http://{load_key(node.directory / 'state')}@{address}/1"
    for command in (
        ["clinic.py", "--for", values[-1]],
        ["parcels.py"],
        ["ward.py", dsn],
        ["-m", "aggregator", "exec", "--", "sh", "label.sh", wishes[-1]],
        ["-m", "aggregator", "exec", "--", "sh", "load.sh", *values[-3:-1]],
    ):
        forked.run([sys.executable, *command], env=node.environment, cwd=tmp_path)

    def read_filed():
        notes = map(json.loads, told.read_text().split("\n")[:-1])
        events = [each for note in notes for each in note["events"] if each["kind"] == "filed"]
        return len(events) == ERRORS and events

    filed = eventually(read_filed, "the notifications", shown=told.read_text)
    issues = {each["number"]: each for each in shop.issues()}
    assert {each["number"]: each["title"] for each in filed} == {
        number: each["title"] for number, each in issues.items()
    }
    for issue in issues.values():
        assert issue["body"].count("To see them, run `aggregator show s1-") == 1

    # The stand-in keeps only the beginning of a request, so this adds the whole issues.
    requests = [json.dumps(each) for each in shop.requests()]
    texts = [each[part] for each in issues.values() for part in ("title", "body")]
    notes = [json.dumps(json.loads(each), ensure_ascii=False) for each in told.read_text().splitlines()]
    sent = "\n".join([*requests, *texts, *notes])
    assert "LookupError: no insurance covers … here" in sent
    sent = sent.replace("\\n", " ")
    words = {word for value in values for word in re.findall(r"\d+\.\d+|\w{2,}", value)}
    # The port of the stand-in may equal a postcode by chance.
    assert words.isdisjoint(re.findall(r"\d+\.\d+|\w+", re.sub(rf"{re.escape(HOST)}:\d+", "", sent)))
    assert "the return is not possible: …" in sent
    planted = set().union(*map(list_triples, wishes))
    leaks = [line for line in sent.split("\n") if not planted.isdisjoint(list_triples(line))]
    assert not leaks, "\n".join(leaks)

    stored = json.dumps([node.cli("show", row["group"]) for row in node.errors()], ensure_ascii=False)
    assert len([value for value in values if value in stored]) >= 20
    assert all(wish in stored for wish in wishes)
