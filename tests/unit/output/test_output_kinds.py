"""Failures get the right title, and different bugs stay apart. The files are the output of real programs."""

from pathlib import Path

import msgspec
import pytest

from aggregator.output.failure import read_failure, read_mixed
from aggregator.output.lines import LineSplitter
from aggregator.records.record import decode
from aggregator.records.sentry import read_event
from aggregator.redact import redact_for_signature, redact_text
from aggregator.signature.generated import find_bundle_hash
from aggregator.signature.s1 import sign

TITLES = {
    "php": "RuntimeException: cannot load in Silo.weigh",
    "python-crash": "FatalError: Segmentation fault in mill.weigh",
    **dict.fromkeys(
        ("python-indented", "rich-narrow-box", "rich-wrapped", "rich-wrapped-narrow"),
        "ValueError: the scale of the depot does not answer in mill.weigh_the_heavy_parcel",
    ),
    "dotnet-task": "FormatException: The input string 'rye' was not in a correct format in P.Weigh",
    "dotnet-inner": "InvalidOperationException: cannot load in P.Weigh",
    "dotnet-overflow": "StackOverflowException in P.B",
    "dotnet-code": "Win32Exception: No such file or directory in P.Main",
    "node-class": "Full: silo full in cls.r",
    "python-indent": "IndentationError: expected an indented block after function definition on line <n> in ind_.py",
}
REASONS = {
    "go": "TestPlain: got 3 sacks, want 4",
    "go-verbose": "TestPlain: got 3 sacks, want 4",
    "go-subtest": "TestTable: weight is wrong",
    "jest": "mill \u203a weighs: expect(received).toBe(expected) // Object.is equality",
    "vitest": "mill > weighs: AssertionError: expected 1 to be 2 // Object.is equality",
    "minitest": "T#test_w: Expected: 1",
    "node-object": "E_FULL: silo is full",
}


def printed(name):
    return LineSplitter().feed((Path(__file__).parents[1] / f"data/programs/{name}.txt").read_bytes())


def name(message, source="", module="mill"):
    frame = {"function": "weigh", "module": module, "context_line": source, "in_app": True}
    raised = {"type": "TypeError", "value": message, "stacktrace": {"frames": [frame]}}
    return sign(read_event({"exception": {"values": [raised]}})).name


@pytest.mark.parametrize("file", TITLES)
def test_real_stack_traces(file):
    record = {"message": "failed", "stack_trace": "\n".join(read_failure(printed(file)).trace.lines)}
    assert sign(decode(msgspec.msgpack.encode(record))).title == TITLES[file]


@pytest.mark.parametrize("file", REASONS)
def test_real_reasons(file):
    for read in (read_failure, read_mixed):
        assert read(printed(file))[:2] == (REASONS[file], None)


@pytest.mark.parametrize("reason", ["cp: cannot stat 'a'", "the silo is full"])
def test_closing_words_and_hints_hide_no_reason(reason):
    for last in (
        *(
            "Sync aborted.",
            "Done (with errors)",
            "FAILED: nightly export",
            "There were errors",
            "+ exit 1",
        ),
        *(
            "Backup could not be completed",
            "Elapsed time: 12s",
            "Lock released",
            "Job failed on host web3",
        ),
        *("Migration failed, restoring previous state", "hint: if this fails, ask", "Shutting down"),
        *(
            "Run 'mill --help' for usage.",
            "verify.sh: checking north",
            "Checking whether north is ready",
        ),
    ):
        assert read_failure([reason, last]).reason == reason, last


def test_a_reason_may_begin_like_progress_or_noise():
    for last in (
        *("Running out of disk space", "Staging bucket over quota", "Downloaded file truncated"),
        *("Loaded 0 rows, expected 20", "at least one host required", 'File "a.csv" is empty'),
        *("Contact has no address", "Encoding unsupported"),
    ):
        assert read_failure(["opening silo", last]).reason == last


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("rm: cannot remove 'x'\nthe silo is full", "the silo is full"),
        ("rm: cannot remove 'x'\nweighing rye\nsack torn", "sack torn"),
        ("cp: cannot stat 'a'\nNo backup was made", "cp: cannot stat 'a'"),
        ("apk: not found\nThe command 'apk add' returned a non-zero code: 127", "apk: not found"),
        ("ERROR: bad key\nDETAIL: Key is not present", "bad key"),
        ("Error: cannot load\n\nCaused by:\n    0: bad sack\n    1: damp", "cannot load: damp"),
        (
            "Execution failed for task ':a'.\n> damp\n\nBUILD FAILED in 2s",
            "Execution failed for task ':a': damp",
        ),
        ("Failed examples:\n\nrspec ./a_spec.rb:3 # Mill weighs", "Mill weighs"),
        ('mill: level=error msg="no rye"', "no rye"),
        ("level=error msg='no rye'", "no rye"),
    ],
)
def test_the_reason_among_several_lines(text, reason):
    assert read_failure(text.split("\n")).reason == reason


def test_values_do_not_split_an_error():
    for message, source in (
        ("unknown product: %s", 'raise E(f"unknown product: {name}")'),
        ("no plan for %s", 'raise E(f"no plan for {message.sender}")'),
        ("cannot save <Sack: %s>", ""),
        ("cannot save <Sack id=3 grain=%s>", ""),
        ("cannot save {id: 3, grain: %s}", ""),
        ("cannot save Array ( [grain] => %s )", ""),
    ):
        assert name(message % "rye", source) == name(message % "red wheat", source), message
    for proxy in ("mill.A$$SpringCGLIB$$%d", "mill.A$$ExternalSyntheticLambda%d"):
        assert name("jam", module=proxy % 0) == name("jam", module=proxy % 2)
    assert name("null is not an object (evaluating 'a.x = 1')") == name(
        "Cannot set properties of null (setting 'x')"
    )


def test_reasons_and_commands_keep_errors_apart():
    for message, source in (
        ("upload failed: %s", 'raise E(f"upload failed: {answer.text}")'),
        ("got <Error: %s>", ""),
        ("got {id: 3, reason: %s}", ""),
        ("Command 'npm run %s' returned non-zero exit status 1.", ""),
        ("Command 'uv run %s.py' returned non-zero exit status 1.", ""),
        ("Command 'java -jar %s.jar' returned non-zero exit status 1.", ""),
    ):
        assert name(message % "jam", source) != name(message % "damp", source), message


def test_source_line_completes_the_words_of_firefox():
    reading = name("Cannot read properties of undefined (reading 'id')")
    setting = name("Cannot set properties of undefined (setting 'id')")
    for message in ("sack is undefined", 'can\'t access property "id", sack is undefined'):
        assert name(message, "if (sack.id === rucksack.size) {") == reading
        assert name(message, "sack.id = 3;") == setting
    assert name("sack is undefined", "sack.id + sack.size") == name("sack is undefined") != reading


@pytest.mark.long
@pytest.mark.parametrize(
    ("text", "errors"),
    [
        ("cannot save User(name={})", 1),
        ("cannot save User {{ Name = {} }}", 1),
        ("upload failed user={}", 1),
        ("upload failed customer_id={} try=2", 1),
        ("upload failed stage={}", 2),
        ("cannot use Codec(format={})", 2),
        ("cannot connect to host=db user={}", 2),
        ('Cannot run program "{}": error=13, Permission denied', 2),
        ('Cannot run program "git" (in directory "/srv/{}"): error=13, Permission denied', 1),
    ],
)
def test_lone_word_counts_unless_it_is_a_value(text, errors):
    assert len({name(text.format(word)) for word in ("anna", "tar")}) == errors


def test_hash_in_small_letters_is_no_word():
    for hash in ("qwhzkrtp", "abc7defg", "ejtoxuba"):
        assert find_bundle_hash(f"/assets/mill-{hash}.js") == hash
    for word in ("settings", "workflow", "insights", "oauth2cb", "i18nutil", "s3upload", "jsonview"):
        assert not find_bundle_hash(f"/assets/mill-{word}.js")


def test_complaint_about_a_bearer_stays_and_keeps_its_name():
    text, hidden = "authorization: missing bearer prefix", "authorization: [redacted]"
    assert (redact_text(text), redact_for_signature(text)) == (text, hidden)
    assert name(text) == name(hidden)
    for header in ("Bearer swordfish", "Bearer swordfish is invalid", "invalid bearer token swordfish"):
        assert "swordfish" not in redact_text(f"authorization: {header}")
