"""A record and its title lose their values. The record itself tells which words are code, and where the gaps are."""

import pytest
from msgspec.structs import replace

from aggregator.publishing.records import publish_record, publish_title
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
        "the ward is full of smoke, sadly, Eve",
        "admit()",
        own_formats=["…"],
        logs=[f"{HEAD}Eve: asthma"],
    )
    assert publish(record).message == "the ward is full of smoke, sadly, …"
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


def test_value_of_a_gap_is_also_left_out_where_no_gap_is_known():
    record = treat(logs=["LookupError: no doctor treats asthma here", "the ward is full"])
    assert publish(record).logs == ["LookupError: no doctor treats … here", "the ward is full"]


def test_key_stays_only_if_the_code_has_it():
    for source, shown in (('item["price"]', "'price'"), ("item[name]", "'…'")):
        record = fail("'price'", source, "KeyError")
        assert publish(record).message == shown
        assert publish_title(sign(record).title, record) == f"KeyError: {shown} in clinic.treat"


def test_own_log_lines_keep_their_literals_and_figures():
    logs = ["Befund vom Labor: positive", "step 120000 loss 0.2345", "the patient has left"]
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
        ("E: order <n> of Eve is late in kasse.mahnen", "E: order <n> of … is late in kasse.mahnen"),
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
