"""Each stack trace is printed in the form of its language."""

import pytest

from aggregator.records.languages import language_of
from aggregator.records.record import BadRecord, ErrorRecord, complete, decode
from aggregator.records.sentry import read_event
from aggregator.records.traceback_text import trace
from aggregator.redact import redact_strictly
from node.web.stack import split_frame

PRINTED = {
    "javascript": """\
Error: not sent
    at send (/srv/shop/mail.js:11:9)
    at Object.<anonymous> (/srv/shop/main.js:3:1)
  [cause]: TypeError: no price
      at Invoice.total (/srv/shop/invoice.ts:7:22)
      at /srv/shop/mail.js:9:5""",
    "java": """\
java.lang.IllegalStateException: not sent
\tat shop.Mail.send(Mail.java:11)
\tat shop.Main.main(Main.java:3)
Caused by: java.io.IOException: no price
\tat shop.Invoice.total(Unknown Source)""",
    "go": """\
panic: no price

goroutine 1 [running]:
example.com/shop/mail.(*Invoice).Total(...)
\t/srv/shop/invoice.go:7
main.main(...)
\t/srv/shop/main.go:3""",
    "rust": """\
thread 'main' panicked at src/invoice.rs:7:22:
no price
stack backtrace:
   0: shop::invoice::total
             at src/invoice.rs:7:22
   1: shop::main""",
    "ruby": """\
mail.rb:11:in 'send': not sent (Shop::Failed)
\tfrom main.rb:3:in '<main>'
invoice.rb:7:in 'total': no price (KeyError)
\tfrom mail.rb:9:in 'send'""",
    "php": """\
Fatal error: Uncaught TypeError: no price in /srv/invoice.php:7
Stack trace:
#0 /srv/mail.php(9): Shop\\Invoice::total()
#1 {main}

Next Shop\\Failed: not sent in /srv/mail.php:11
Stack trace:
#0 {main}""",
    "dotnet": """\
System.InvalidOperationException: not sent
 ---> System.FormatException: no price
   at Shop.Invoice.Total() in /srv/Invoice.cs:line 7
   --- End of inner exception stack trace ---
   at Shop.Mail.Send()
   at Shop.Program.Main() in /srv/Program.cs:line 3""",
}
NOT_KEPT = ("goroutine 1 [running]:\n", "thread 'main' ", "Fatal error: Uncaught ")


def event(kind, *frames, **more):
    raised = {"type": kind, "value": "failed", "stacktrace": {"frames": list(frames)}}
    return read_event({"exception": {"values": [raised]}, **more})


@pytest.mark.parametrize("language", PRINTED)
def test_a_printed_trace_reads_as_its_program_wrote_it(language):
    text = PRINTED[language]
    record = complete(ErrorRecord(message="failed", stack_trace=text))
    for part in NOT_KEPT:
        text = text.replace(part, "")
    assert language_of(record) == language
    assert redact_strictly(trace(record)) == text
    frame = record.exceptions[-1].frames[-1]
    assert split_frame(frame, language)[1] == frame.function


def test_a_native_crash_reads_like_a_backtrace_of_gdb():
    frames = {"function": "main"}, {"function": "total", "filename": "invoice.c", "lineno": 7}
    assert trace(event("SIGSEGV", *frames)) == "SIGSEGV: failed\n#0  total at invoice.c:7\n#1  main"


def test_an_event_keeps_its_column_and_source_line():
    frame = {"function": "total", "filename": "a.js", "lineno": 7, "colno": 22, "context_line": "pay()"}
    assert trace(event("Error", frame)) == "Error: failed\n    at total (a.js:7:22)\n      pay()"


@pytest.mark.parametrize(
    ("record", "language"),
    [
        (event("FormatException", {"module": "Shop.Mail", "function": "Send"}), "dotnet"),
        (event("IOException", {"module": "shop.Mail", "function": "send"}), "java"),
        (event("Failed", {"function": "send"}, sdk={"name": "sentry.cocoa"}), "native"),
        (event("Error", {"filename": "https://example.com/cart"}), "javascript"),
        (event("KeyError", {"filename": "app.py"}, {"filename": "template.js"}), "python"),
        (event("KeyError", {"filename": "<stdin>"}), "python"),
    ],
)
def test_the_language_is_found_without_telling_files(record, language):
    assert language_of(record) == language


def test_a_column_must_fit_into_a_stored_sample():
    data = b'{"message": "a", "exceptions": [{"type": "A", "frames": [{"column": %d}]}]}' % 2**70
    with pytest.raises(BadRecord, match="column"):
        decode(data, json=True)
