"""A record and its title lose their values. The record itself tells which words are code, and where the gaps are."""

import pytest
from msgspec.structs import replace

from aggregator.publishing.records import publish_record
from aggregator.publishing.titles import is_published_form, publish_title
from aggregator.pulls.checks.crash import choose_keyword, count_crash
from aggregator.pulls.fixers.engine import engine_fix
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.signature import sign

HEAD = "12:00:00.250 INFO clinic: "
OWN = {"library": "error-aggregator 0.31.0"}


def fail(message, source, kind="LookupError", snippet=(), **fields):
    frame = Frame("treat", "clinic", "clinic.py", 3, True, source, snippet=snippet, snippet_start=2)
    return ErrorRecord(message=message, exceptions=[ExceptionInfo(kind, frames=[frame])], **fields)


def publish(record, **options):
    return publish_record(record, **{"everything": False, **options})


def treat(illness="asthma", **fields):
    source = 'raise LookupError(f"no doctor treats {x} here")'
    return fail(f"no doctor treats {illness} here", source, **fields)


def test_statement_shows_the_gaps_of_its_message_and_its_title():
    record = treat()
    assert publish(record).message == "no doctor treats … here"
    for illness in ("asthma", "insomnia", "root"):  # The title may be that of another occurrence.
        title = f"LookupError: no doctor treats {illness} here in clinic.treat"
        assert publish_title(title, record) == "LookupError: no doctor treats … here in clinic.treat"


def test_lines_before_the_statement_show_the_gaps_too():
    snippet = ('    text = f"no doctor treats {x} here"', "    raise LookupError(text)")
    assert (
        publish(fail("no doctor treats asthma here", snippet[1], snippet=snippet)).message
        == "no doctor treats … here"
    )


def test_key_before_the_format_does_not_hide_its_gaps():
    source = """assert row["illness"] in known, f"unexpected {row['illness']} found\""""
    assert publish(fail("unexpected asthma found", source)).message == "unexpected … found"


def test_format_without_a_word_makes_a_gap_of_a_log_call_but_not_of_an_exception():
    record = fail(
        "the store is full of paper, Eve",
        "admit()",
        own_formats=["…"],
        logs=[f"{HEAD}Eve: asthma"],
    )
    assert publish(record).message == "the store is full of paper, …"
    assert publish(record).logs == [f"{HEAD}…: …"]
    assert (
        publish(ErrorRecord(message="Eve: asthma", fingerprint=["%s: %s", "clinic.py"])).message
        == "…: …"
    )


@pytest.mark.parametrize(
    ("kind", "message"),
    [
        ("ReferenceError", "shippingAdress is not defined"),
        ("TypeError", "kunden[0].rechneNeu is not a function"),
        ("TypeError", "Cannot destructure property 'plz' of 'kunde.anschrift' as it is undefined."),
        ("Error", "Cannot find module './lib/kasse'"),
        ("jinja2.exceptions.UndefinedError", "'anrede' is undefined"),
    ],
)
def test_code_that_an_engine_quotes_stays(kind, message):
    assert publish(fail(message, "", kind)).message == message
    assert publish(fail(message, "", "LookupError")).message != message


def test_line_that_node_prints_above_its_caret_is_code():
    printed = ["/app/kasse.js:3", "mahne(anschrift);", "^"]
    assert publish(ErrorRecord(message="failed", logs=printed)).logs[1] == printed[1]
    parsed = ["<anonymous_script>:1", "Ada Okafor", "^"]
    assert publish(ErrorRecord(message="failed", logs=parsed)).logs[1] == "…"


@pytest.mark.parametrize("value", ["positive", "the key is in the box"])
def test_value_of_a_gap_is_also_left_out_where_no_gap_is_known(value):
    record = treat(value, logs=[f"LookupError: no doctor treats {value} here", "the store is full"])
    assert publish(record).logs == ["LookupError: no doctor treats … here", "the store is full"]


@pytest.mark.parametrize(
    ("fields", "shown"),
    [
        ({"log_fields": {"args.0": "no key in the box"}}, "…"),
        ({"context": {"order": {"notes": ["no key in the box"]}}}, "…"),
        ({"context": {"tags": {"wish": "no key in the box"}}}, "…"),
        ({"context": {"arguments": ["--note", "no key in the box"]}}, "…"),
        ({"log_fields": {"kwargs.refund_reason": "no key in the box"}}, "…"),
        ({"log_fields": {"reason": "no key in the box"}}, "no key in the box"),
        ({"context": {"error": "no key in the box"}}, "no key in the box"),
        ({"context": {"arguments": ["-c", "echo no key in the box"]}}, "no key in the box"),
    ],
)
def test_arguments_and_fields_are_values_wherever_they_appear(fields, shown):
    record = fail(
        "stopped: no key in the box",
        "raise LookupError(text)",
        logs=["got: no key in the box"],
        **fields,
    )
    assert (publish(record).message, publish(record).logs) == (f"stopped: {shown}", [f"got: {shown}"])
    assert publish_title(sign(record).title, record) == f"LookupError: stopped: {shown} in clinic.treat"


def test_path_keeps_its_technical_directories_unless_they_are_values():
    record = treat("/app/config/Driver/okafor.pdf", log_fields={"args.0": "Driver"})
    assert publish(record).message == "no doctor treats /app/config/….pdf here"


def test_name_of_a_missing_setting_stays():
    frames = [Frame("_Environ.__getitem__", "os", "<frozen os>", 3, False)]
    record = ErrorRecord(message="'ZORB_SENDER'", exceptions=[ExceptionInfo("KeyError", frames=frames)])
    assert publish(record).message == record.message


def test_parts_of_the_names_in_the_stack_trace_are_code():
    frame = Frame("saveZorbWidget", "shop.mark.KundeFacade", "KundeFacade.java", 3, True)
    message = "Kunde has no zorbs in ZORB, KundeZorb or Mark"
    record = ErrorRecord(message=message, exceptions=[ExceptionInfo("E", frames=[frame])])
    assert publish(record).message == message.replace("Mark", "…")


@pytest.mark.parametrize(
    "message",
    [
        "Object of type Zorb is not JSON serializable",
        "unsupported operand type(s) for +: 'Zorb' and 'Okafor'",
        "'<' not supported between instances of 'Zorb' and 'Okafor'",
        "float() argument must be a string or a real number, not 'Zorb'",
        'can only concatenate str (not "Zorb") to str',
        "expected str, bytes or os.PathLike object, not Zorb",
        "unhashable type: 'Zorb'",
        "object of type 'Zorb' has no len()",
        "bad operand type for unary -: 'Zorb'",
        "sequence item 0: expected str instance, Zorb found",
        "cannot unpack non-iterable Zorb object",
        "Zorb.__init__() missing 1 required positional argument: 'okafor'",
    ],
)
def test_class_in_a_message_of_python_stays(message):
    assert publish(fail(message, "add(a, b)", "TypeError")).message == message


@pytest.mark.parametrize(
    ("kind", "source", "message"),
    [
        ("TypeError", "raise TypeError(text)", "unsupported operand type(s) for +: 'Okafor' and 'int'"),
        ("TypeError", "numpy.dtype(text)", "data type Okafor not understood"),
        ("TypeError", "convert(text)", "Okafor is no number"),
        ("ValueError", "float(text)", "could not convert string to float: 'Okafor'"),
        ("Error", "", "Assertion failed: Okafor has no plan"),
        ("ValueError", "load()", "1 validation error\nOkafor\n  Input is bad [type=int_parsing]"),
        ("KeyError", "table[name]", "'Okafor'"),
        ("KeyError", "table[name]", "columns are ['Okafor', 'Ada']"),
    ],
)
def test_value_that_looks_like_code_is_left_out(kind, source, message):
    assert "Okafor" not in publish(fail(message, source, kind)).message


@pytest.mark.parametrize(
    "message",
    [
        "ggml.c:310: GGML_ASSERT(zorb_buf->size >= okf_sz) failed",
        "main: Assertion `zorb_idx < okf_sz' failed.",
        "assertion failed: zorb.okf() > 0",
        "Check failed: zorb_idx == okf_sz (1 vs. 2)",
        'Error(s) in loading state_dict for Zorb:\n\tUnexpected key(s) in state_dict: "_orig_mod.okf.weight", "zorb"',
        "size mismatch for zorb.okf: copying a param",
        "Schema at index 1 was different: \nzorb: int64\nokf: string\nvs\nzorb: double",
        "columns expected but not found: ['zorb', 'okf']",
        "CONTEXT:  COPY kunden, line 3, column plz: bad input",
        "zorb() missing 3 required positional arguments: 'zorb', 'okf', and 'plz'",
        "Cannot resolve keyword 'zorb' into field. Choices are: okf, plz",
        "1 validation error\naddress.plz\n  Field required [type=missing]",
        "cannot use <zorb.Okf object at 0x7f00>",
    ],
)
def test_condition_key_or_column_stays(message):
    assert publish(fail(message, "run()", "RuntimeError")).message == message


@pytest.mark.parametrize(
    ("kind", "message", "source", "title"),
    [
        (
            "KeyError",
            "'No zone for key Eastern Time'",
            'raise KeyError(f"No zone for key {key}")',
            "No zone for key …",
        ),
        (
            "InvalidOperation",
            "[<class 'decimal.ConversionSyntax'>]",
            "Decimal(text)",
            "[ConversionSyntax]",
        ),
    ],
)
def test_title_keeps_its_reason(kind, message, source, title):
    record = fail(message, source, kind)
    assert publish_title(sign(record).title, record) == f"{kind}: {title} in clinic.treat"


@pytest.mark.parametrize(
    ("published", "is_ours"),
    [
        ("E: order <n> of Eve is in hospital in shop.pay", True),
        ("E: order <n> of … is in hospital in shop.pay", True),
        ("E: order … of … is in … in shop.pay", True),
        ("E: order … of [cut] in shop.pay", True),
        ("Urgent: E: order … of … is in … in shop.pay", False),
        ("E: order … of … is in … in shop.pay, again", False),
        ("E: order … of … is late in shop.pay", False),
    ],
)
def test_title_of_any_release_is_told_from_an_edited_title(published, is_ours):
    assert is_published_form(published, "E: order <n> of Eve is in hospital in shop.pay") == is_ours


def test_key_stays_only_if_the_code_has_it():
    for source, shown in (('item["price"]', "'price'"), ("item[name]", "'…'")):
        record = fail("'price'", source, "KeyError")
        assert publish(record).message == shown
        assert publish_title(sign(record).title, record) == f"KeyError: {shown} in clinic.treat"


def test_own_log_lines_keep_their_literals_and_figures():
    logs = ["Befund vom Labor: positive", "step 120000 loss 0.2345", "the customer has left"]
    record = treat(
        logs=[HEAD + each for each in logs], own_formats=["Befund vom Labor: …", "step … loss …"]
    )
    assert publish(record).logs == [HEAD + each for each in ("Befund vom Labor: …", *logs[1:])]


def test_dependency_line_keeps_only_its_format():
    record = treat(logs=[f"{HEAD}Kunde 17 of the bank"], log_formats=["Kunde %d of %s"], context=OWN)
    assert publish(record).logs == [f"{HEAD}Kunde … of …"]


def test_secret_is_removed_although_the_word_before_it_is_left_out():
    assert "hello" not in publish(ErrorRecord(message="sshpass -p hello ssh web1 failed")).message


def test_frames_in_a_log_line_are_code():
    line = r'{"msg": "charge failed", "stacktrace": "okafor.org/kasse.belasteKarte\n\t/src/kasse/karte.go:10"}'
    assert publish(ErrorRecord(message="charge failed", logs=[line])).logs == [line]


def test_fields_are_gaps_and_facts_stay():
    facts = {
        **OWN,
        "platform": "Linux 6.1.0-18-amd64",
        "env": {"TZ": "Europe/Berlin"},
        "request": {"method": "GET", "route": "/kunden/<id>", "status": 500},
        "task": {"name": "kasse.mahnen", "id": "0b9f4c1e-8d2a-4f6b-9c3d-7e5a1b2c3d4e"},
    }
    given = {
        "patient": "Dee Vance",
        "depth": 3,
        "member": 7730419,
        "result": "positive",
        "host": "Ada Okafor",
        "type": "ada.okafor",
        "arguments": ["--for", "Ada_Okafor.pdf"],
        "notes": ["while it tried to load asthma"],
        "balances": {"okafor": [12.5, "asthma"]},
        "tags": {"run": "sweep-Q7x", "plz": "okafor"},
        "command": "/home/fay/bin/python train.py --lr 3e-4 --for 'Fay Quill'",
    }
    assert publish(treat(context=facts | given, code_words=["sweep", "Q7x"])).context == facts | {
        "patient": "…",
        "depth": 3,
        "member": "…",
        "result": "…",
        "host": "…",
        "type": "…",
        "arguments": ["--for", "….pdf"],
        "notes": ["while it tried to load …"],
        "balances": "…",
        "tags": {"run": "sweep-Q7x", "plz": "…"},
        "command": "python train.py --lr 3e-4 --for '…'",
    }


def test_names_of_the_service_and_the_machine_stay():
    record = ErrorRecord(
        message="kasse on thorin has stopped", service="kasse", context={"host": "thorin"}
    )
    assert publish(record).message == record.message


def test_setting_publishes_everything_and_mcp_gets_the_message():
    record = treat(logs=["reminding Ada"], context={"patient": "Ada"})
    assert publish(record, everything=True) == record
    for_mcp = publish(record, with_messages=True)
    assert (for_mcp.message, for_mcp.logs, for_mcp.context) == (
        record.message,
        ["reminding …"],
        {"patient": "…"},
    )


def test_ci_job_stays_whole():
    record = ErrorRecord(
        message="expected 'Ada'",
        logs=["Okafor 7730419"],
        fingerprint=["github-actions"],
        context={"ci": {}},
    )
    assert (publish(record).message, publish(record).logs) == (record.message, record.logs)
    assert publish_title("Tests failed: expected 'Ada'", record) == "Tests failed: expected 'Ada'"


def test_evidence_of_a_fault_loses_its_values_and_keeps_its_device():
    message = "OSError: cannot bill Ada Okafor: No space left on device (device dm-Xq7)"
    record = ErrorRecord(
        message=message,
        fingerprint=["machine-fault", "full disk", "web1"],
        context={"machine_fault": {}},
    )
    assert publish(record).message == message.replace("Ada Okafor", "…")


@pytest.mark.parametrize(
    ("title", "shown"),
    [
        ("E: Eve Thornbury lives in Springfield", "E: … lives in …"),
        ("E: order <n> of Eve is late in kasse.mahnen", "E: order … of … is late in kasse.mahnen"),
        ("E: no route to <host>:<n> or <url> for <id>, <email>", "E: no route to … or … for …"),
        (
            "E: the order has no item that… in kasse.mahnen",
            "E: the order has no item that [cut] in kasse.mahnen",
        ),
        ("E: not delivered: the key is in the box", "E: not delivered: …"),
        ("E: note: the key is in the box", "E: note: …"),
        ("E: NVRM: the GPU needs a reset", "E: NVRM: the GPU needs a reset"),
        ("E: not delivered: access was denied", "E: not delivered: access was denied"),
        ("kasse.sh failed: no file for Eve", "kasse.sh failed: no file for …"),
        ("Outage: no connection to 203.0.113.77:5432", "Outage: no connection to 203.0.113.77:5432"),
        (
            "Outage: KasseFehler: Eve is late in kasse.mahnen",
            "Outage: KasseFehler: … is late in kasse.mahnen",
        ),
    ],
)
def test_title_without_a_sample_keeps_its_type_and_its_function(title, shown):
    assert publish_title(title, None) == shown


def test_agent_gets_no_value_and_its_test_may_choose_another_one():
    record = replace(treat(), message="no doctor treats Eve Thornbury here")
    fix = engine_fix(("agent",), ("pytest",), record)
    (crash,) = fix.reported.crashes
    assert "Thornbury" not in f"{fix.task} {fix.title} {choose_keyword(crash)}"
    assert crash.message == record.message
    assert count_crash(crash, "E   LookupError: no doctor treats Bob here") == 1
    assert count_crash(crash, "E   LookupError: no doctor treats Bob today") == 0
    assert count_crash(crash, "E   LookupError: no nurse treats Bob here") == 0
