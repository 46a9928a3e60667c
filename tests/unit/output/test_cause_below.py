"""`exec` and `follow` keep the reason that Rust and Node.js print below a wrapper.

The texts were recorded from anyhow 1.0.69, tokio 1.24, tracing 0.1, env_logger 0.9 and Node.js 20.20.
"""

import pytest

from aggregator.records.record import parse_traceback
from aggregator.reporters.job import read_outputs
from tests.unit.output.named import count_titles, sign_crash, sign_log

MESSAGE = "Failed to load config /srv/pins.conf"
CHAINS = {
    "No such file or directory (os error 2)": [
        "    0: cannot read the file",
        "    1: No such file or directory (os error 2)",
    ],
    "invalid digit found in string": [
        "    0: bad value of replicas",
        "    1: invalid digit found in string",
    ],
    "the list of peers is empty": ["    the list of peers is empty"],
    "TOML parse error at line 1, column 5": [
        "    TOML parse error at line 1, column 5",
        "      |",
        "    1 | a = ",
        "      |     ^",
        "    invalid string",
        "    ",
    ],
}
BACKTRACE = """
Stack backtrace:
   0: anyhow::context::<impl anyhow::Context<T,E> for core::result::Result<T,E>>::context
             at /srv/crates/anyhow-1.0.69/src/context.rs:54:37
   1: pinner::read
             at ./src/main.rs:3:53
      tokio::runtime::coop::budget
             at /srv/crates/tokio-1.24.2/src/runtime/coop.rs:68:5
  18: _start
""".splitlines()
JOINED = """
thread 'tokio-runtime-worker' (9156) panicked at src/main.rs:8:86:
called `Option::unwrap()` on a `None` value
note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace

thread 'main' (9155) panicked at src/main.rs:19:46:
called `Result::unwrap()` on an `Err` value: JoinError::Panic(Id(3), ...)
"""
REFUSED = """\
node:internal/deps/undici/undici:14976
      Error.captureStackTrace(err);
            ^

TypeError: fetch failed
    at node:internal/deps/undici/undici:14976:13
    at process.processTicksAndRejections (node:internal/process/task_queues:95:5)
    at async postHook (/srv/shop/fetch.js:4:33) {
  [cause]: AggregateError [ECONNREFUSED]:\x20
      at internalConnectMultiple (node:net:1122:18)
      at afterConnectMultiple (node:net:1689:7) {
    code: 'ECONNREFUSED',
    [errors]: [
      Error: connect ECONNREFUSED 127.0.0.1:39445
          at createConnectionError (node:net:1652:14)
          at afterConnectMultiple (node:net:1682:16) {
        errno: -111,
        code: 'ECONNREFUSED',
        syscall: 'connect',
        address: '127.0.0.1',
        port: 39445
      },
      Error: connect ECONNREFUSED 127.0.0.2:39445
          at createConnectionError (node:net:1652:14)
          at afterConnectMultiple (node:net:1682:16) {
        errno: -111,
        code: 'ECONNREFUSED',
        syscall: 'connect',
        address: '127.0.0.2',
        port: 39445
      }
    ]
  }
}

Node.js v20.20.2
"""
LOGGED = """\
Hook failed: TypeError: fetch failed
    at node:internal/deps/undici/undici:14976:13
    at process.processTicksAndRejections (node:internal/process/task_queues:95:5)
    at async postHook (/srv/shop/fetch.js:4:33) {
  [cause]: AggregateError [ECONNREFUSED]:\x20
      at internalConnectMultiple (node:net:1122:18)
      at afterConnectMultiple (node:net:1689:7) {
    code: 'ECONNREFUSED',
    [errors]: [ [Error], [Error] ]
  }
}
"""
WITHOUT_FRAMES = """\
TypeError: fetch failed
    at node:internal/deps/undici/undici:14976:13
    at process.processTicksAndRejections (node:internal/process/task_queues:95:5)
    at async postHook (/srv/shop/more.js:2:29) {
  [cause]: [Error: 80CCE838A47F0000:error:0A00010B:SSL routines:ssl3_get_record:wrong version number:\
../deps/openssl/openssl/ssl/record/ssl3_record.c:350:
  ] {
    library: 'SSL routines',
    reason: 'wrong version number',
    code: 'ERR_SSL_WRONG_VERSION_NUMBER'
  }
}

Node.js v20.20.2
"""
ANY = """\
[AggregateError: All promises were rejected] {
  [errors]: [
    RangeError: cache is cold
        at fromCache (/srv/shop/any.js:1:44)
        at async Promise.any (index 0)
        at async load (/srv/shop/any.js:3:24),
    Error: cannot read the index
        at fromDisk (/srv/shop/any.js:2:43)
        at async Promise.any (index 1)
        at async load (/srv/shop/any.js:3:24) {
      [cause]: TypeError: bad header
          at fromDisk (/srv/shop/any.js:2:84)
          at async Promise.any (index 1)
          at async load (/srv/shop/any.js:3:24)
    }
  ]
}
"""
MIXED = """\
AggregateError: no settings
    at ReadFileContext.callback (/srv/shop/more.js:7:51)
    at FSReqCallback.readFileAfterOpen [as oncomplete] (node:fs:299:13) {
  [errors]: [
    [Error: ENOENT: no such file or directory, open '/srv/a.json'] {
      errno: -2,
      code: 'ENOENT',
      syscall: 'open',
      path: '/srv/a.json'
    },
    Error: no default
        at ReadFileContext.callback (/srv/shop/more.js:7:73)
        at FSReqCallback.readFileAfterOpen [as oncomplete] (node:fs:299:13)
  ]
}

Node.js v20.20.2
"""


def print_chain(head, causes, backtrace=(), margin=""):
    return [head, *(margin + line for line in ["", "Caused by:", *causes, *backtrace])]


def list_exceptions(text):
    trace = parse_traceback(text)
    return [(each.link, each.parent, message) for each, message in zip(*trace, strict=True)]


@pytest.mark.parametrize("backtrace", [(), BACKTRACE])
def test_exec_reports_the_message_of_anyhow_with_its_innermost_cause(backtrace):
    for cause, lines in CHAINS.items():
        failure = read_outputs(print_chain(f"Error: {MESSAGE}", lines, backtrace))
        assert (failure.reason, failure.trace) == (f"{MESSAGE}: {cause}", None)


def test_an_earlier_chain_does_not_replace_the_reason_of_a_command():
    lines = print_chain(f"Error: {MESSAGE}", CHAINS["invalid digit found in string"])
    assert read_outputs([*lines, "fatal: cannot bind the port"]).reason == "cannot bind the port"


@pytest.mark.parametrize(
    ("prefix", "margin"),
    [
        ("Error: ", ""),
        ("2027-01-04T23:30:33.946162Z ERROR pinner: ", ""),
        ("[2027-01-04T23:30:33Z ERROR pinner] ", "    "),
    ],
)
def test_each_cause_in_a_log_is_one_error_with_or_without_a_backtrace(prefix, margin):
    log = [
        line
        for lines in CHAINS.values()
        for backtrace in ((), BACKTRACE)
        for line in print_chain(prefix + MESSAGE, lines, backtrace, margin)
    ]
    assert list(count_titles(log).values()) == [2] * len(CHAINS)
    without_empty_lines = [line for line in log if line.strip()]
    assert count_titles(without_empty_lines) == count_titles(log)


def test_a_panic_keeps_the_cause_of_the_error_that_it_unwrapped():
    message = f"called `Result::unwrap()` on an `Err` value: {MESSAGE}"
    lines = ["thread 'main' (9131) panicked at src/main.rs:14:21:"]
    lines += print_chain(message, CHAINS["the list of peers is empty"])
    title = "panic: Failed to load config <path>: the list of peers is empty in main.rs:14"
    assert sign_crash(lines).title == title
    assert count_titles(lines) == {title: 1}


def test_the_panic_of_a_tokio_task_names_the_crash():
    assert sign_crash(JOINED.splitlines()).title.endswith(" value in main.rs:8")
    cancelled = JOINED.replace("Panic(Id(3), ...)", "Cancelled(Id(3))")
    assert sign_crash(cancelled.splitlines()).title.endswith("Cancelled(Id(<n>)) in main.rs:19")


def test_a_log_with_the_panic_of_a_tokio_task_has_one_error():
    crash = sign_crash(JOINED.splitlines())
    assert [each.name for each in sign_log(JOINED.splitlines() * 2)] == [crash.name] * 2
    # Without the task's own panic, the `JoinError` is all that the log shows.
    (joined,) = sign_log(JOINED[JOINED.index("thread 'main'") :].splitlines())
    assert "JoinError::Panic" in joined.title


@pytest.mark.parametrize("text", [REFUSED, LOGGED])
def test_a_refused_fetch_differs_from_one_that_timed_out(text):
    (refused,) = sign_log(text.splitlines())
    (late,) = sign_log(text.replace("ECONNREFUSED", "ETIMEDOUT").splitlines())
    assert refused.title == "AggregateError: ECONNREFUSED in fetch.postHook"
    assert refused.name == sign_crash(text.splitlines()).name != late.name


def test_members_belong_to_the_error_that_lists_them():
    assert [each[:2] for each in list_exceptions(REFUSED)] == [
        ("", 0),
        ("cause", 0),
        ("member", 1),
        ("member", 1),
    ]
    assert list_exceptions(MIXED) == [
        ("", 0, "no settings"),
        ("member", 0, "ENOENT: no such file or directory, open '/srv/a.json'"),
        ("member", 0, "no default"),
    ]


@pytest.mark.parametrize("before", ["", "Cannot load: "])
def test_rejected_promises_are_one_error_with_all_reasons(before):
    assert list_exceptions(before + ANY) == [
        ("", 0, "All promises were rejected"),
        ("member", 0, "cache is cold"),
        ("member", 0, "cannot read the index"),
        ("cause", 2, "bad header"),
    ]
    assert count_titles((before + ANY).splitlines()) == {"RangeError: cache is cold in any.fromCache": 1}


def test_a_cause_without_frames_says_why_a_fetch_failed():
    assert "wrong version number" in sign_crash(WITHOUT_FRAMES.splitlines()).title
