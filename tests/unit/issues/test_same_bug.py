"""A new issue names the open issues of people that have its failing file, function and message."""

import json

import pytest
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.counts.tally import total
from aggregator.github.calls import Compute, CreateClaim
from aggregator.github.markers import issue_marker
from aggregator.issues.bundles import Bundle
from aggregator.issues.creating.compose import compose
from aggregator.issues.same_bug.matching import has_message
from aggregator.issues.same_bug.open_issues import SECONDS, ListOpenIssues, OpenIssues
from aggregator.issues.task import OWN_LABEL
from aggregator.records.record import decode
from aggregator.signature import sign
from aggregator.state.patterns import Pattern
from tests.unit.desk import Desk, github
from tests.unit.factories import name, tally

PYTHON = """Traceback (most recent call last):
  File "/srv/shop/main.py", line 31, in price_parcel
    return 2 * parcel.read_weight()
  File "/srv/shop/parcels.py", line 22, in read_weight
    raise ValueError(f"parcel {self.number} has no weight")
ValueError: parcel 17 has no weight"""
NODE = """RangeError: parcel 17 has no weight
    at Parcel.read_weight (/srv/shop/parcels.js:22:11)
    at priceParcel (/srv/shop/main.js:31:20)"""
JAVA = """Exception in thread "main" java.lang.IllegalStateException: parcel 17 has no weight
\tat com.acme.shop.Parcel.read_weight(parcels.java:22)
\tat com.acme.shop.Main.main(Main.java:31)"""
GO = """panic: parcel 17 has no weight

goroutine 1 [running]:
example.com/shop.(*Parcel).read_weight(0xc000012345)
\t/srv/shop/parcels.go:22 +0x1d
main.main()
\t/srv/shop/main.go:31 +0x25"""
SENTRY = """Sentry Issue: [SHOP-1A](https://sentry.example/issues/42/?referrer=github_integration)

```
ValueError: parcel 48213 has no weight
  File "shop/parcels.py", line 25, in read_weight
    raise ValueError(f"parcel {self.number} has no weight")
  File "shop/main.py", line 33, in price_parcel
    return 2 * parcel.read_weight()
...
(12 additional frame(s) were not displayed)
```"""
LOG = "".join(f"2026-10-03 06:10:{second:02} INFO Worker{second}: took a job\n" for second in range(60))


def prefix_lines(prefix, text):
    return "\n".join(prefix + line for line in text.split("\n"))


def crash(trace=PYTHON, errors=1, **settings):
    """Return a desk at which this many errors with the stack trace are due."""
    desk = Desk(github(), **settings)
    desk.sample = decode(json.dumps({"message": "crash", "stack_trace": trace}).encode(), json=True)
    for number in range(1, errors + 1):
        desk.see(number, title=sign(desk.sample).title)
    return desk


def report(desk, body=PYTHON, title="The night run dies", author="alice", labels=()):
    return desk.github.report_by_hand(title, body, author, labels)


def read_hint(desk, number=1):
    body = desk.github.issues[desk.issue_of(number)].issue.body
    return "".join(line for line in body.splitlines() if "same bug" in line)


def is_named(body, trace=PYTHON, **more):
    desk = crash(trace)
    report(desk, body, **more)
    desk.tick()
    return read_hint(desk) == "#1 may be the same bug."


@pytest.mark.parametrize("trace", [PYTHON, NODE, JAVA, GO], ids=["Python", "Node.js", "Java", "Go"])
def test_stack_trace_matches_with_other_paths_lines_and_values_in_any_markup(trace):
    pasted = trace.replace("/srv/shop/", "C:\\work\\").replace("22", "25").replace("17", "48213")
    fenced = f"```text\n{pasted}\n```"
    for body in (
        f"It died:\n\n{fenced}".replace("\n", "\r\n"),
        prefix_lines("> ", fenced),
        f"`{pasted}`",
        f"{LOG}\n1. Run it\n{prefix_lines('   ', fenced)}\n{LOG}",
    ):
        assert is_named(body, trace), body


@pytest.mark.parametrize("trace", [PYTHON, NODE, JAVA, GO], ids=["Python", "Node.js", "Java", "Go"])
def test_other_file_function_or_message_does_not_match(trace):
    for old, new in (
        ("parcels.", "old_parcels."),
        ("read_weight", "read_weights"),
        ("has no weight", "was sent twice"),
    ):
        assert not is_named(trace.replace(old, new), trace), new


def test_stack_trace_that_was_copied_from_an_issue_matches():
    stored = PYTHON.replace("parcel 17", "parcel Ada Okafor 7")
    assert is_named(PYTHON.replace("17", "…"), stored)
    assert not is_named(PYTHON.replace("17 has no weight", "… has no label"), stored)


def test_file_and_function_must_be_in_one_frame():
    swapped = PYTHON.replace("main.py", "?").replace("parcels.py", "main.py").replace("?", "parcels.py")
    assert not is_named(swapped)
    in_main = PYTHON.replace("parcels.py", "main.py").replace("read_weight", "main")
    assert is_named(in_main, in_main)
    assert not is_named(in_main.replace("in main", "in read_weight"), in_main)


def test_number_of_a_lambda_in_java_is_ignored():
    trace = JAVA.replace("read_weight", "lambda$read_weight$0")
    assert is_named(trace.replace("$0", "$3"), trace)
    assert not is_named(trace.replace("read_weight", "print_label"), trace)


def test_issue_of_sentry_matches():
    assert is_named(SENTRY, author="sentry[bot]")
    assert is_named(f"{LOG}\n{SENTRY}\n{LOG}")
    assert not is_named(SENTRY.replace("ValueError", "TypeError"))


def test_title_counts_as_a_line():
    message, place = "ValueError: parcel 5 has no weight", "It comes from `read_weight` in `parcels.py`."
    assert is_named(place, title=message)
    assert is_named("", title=f"{message} (parcels.py, read_weight)")
    assert not is_named("", title=message)
    assert not is_named(place)


def test_issue_goes_to_the_error_of_the_function_that_fits_best():
    trace = PYTHON.replace("ValueError: parcel 17 has no weight", "KeyError: 'weight'")
    desk = crash(trace)
    desk.see(2, count=1, title="KeyError: 'unit' in parcels.read_weight")
    report(desk, trace.replace("'weight'", "'unit'"))
    report(desk, trace)
    desk.tick()
    assert read_hint(desk) == "#2 may be the same bug."


def test_three_oldest_open_issues_are_named_and_stay_unchanged():
    desk = crash(stack_trace=False)
    numbers = [report(desk) for _ in range(5)]
    desk.github.close(1, "completed")
    before = [desk.github.issues[number].issue for number in numbers]
    desk.tick()
    assert read_hint(desk) == "#2, #3 and #4 may be the same bug."
    assert [desk.github.issues[number].issue for number in numbers] == before


def test_own_issue_is_skipped_but_a_copy_of_it_is_named():
    desk = crash()
    desk.tick()
    own = desk.github.issues[1].issue
    assert issue_marker(desk.settings.marker_key, own.repository, name(1), 0) in own.body
    copy = report(desk, own.body, labels=(OWN_LABEL,))
    by_owner_of_token = report(desk, author=desk.settings.login)
    desk.see(2, title=sign(desk.sample).title)
    desk.tick()
    assert read_hint(desk, 2) == f"#{copy} and #{by_owner_of_token} may be the same bug."


def test_list_is_read_once_before_the_claims_and_only_in_a_run_that_creates():
    desk = crash(errors=3)
    report(desk)
    desk.tick()
    assert [read_hint(desk, number) for number in (1, 2, 3)] == ["#1 may be the same bug."] * 3
    desk.see(1, count=1_000)
    desk.wait()
    desk.tick()
    calls = desk.github.calls
    assert calls.count(ListOpenIssues.__name__) == 1
    assert calls.index(ListOpenIssues.__name__) < calls.index(CreateClaim.__name__)


@pytest.mark.parametrize("trace", ["", "Error: no weight\n    at /srv/shop/parcels.js:22:11"])
def test_error_without_file_or_function_costs_no_request(trace):
    desk = crash(trace)
    assert desk.file().reason is Reason.CREATED
    assert ListOpenIssues.__name__ not in desk.github.calls


def test_failed_list_is_not_repeated_and_stops_no_issue():
    desk, lost = crash(errors=2), []
    report(desk)

    def lose_list(event):
        if isinstance(event.call, ListOpenIssues) and not event.after:
            event.lost = "answer"
            lost.append(event)

    desk.tick(lose_list)
    assert (len(lost), read_hint(desk, 1), read_hint(desk, 2)) == (1, "", "")


def test_slow_searches_end_when_the_time_of_the_run_is_over():
    desk, searches = crash(errors=2), []
    for _ in range(20):
        report(desk, PYTHON.replace("has no weight", "was sent twice"))

    def slow_down(event):
        is_search = (
            isinstance(event.call, Compute) and getattr(event.call.work, "func", 0) is has_message
        )
        if is_search and event.after:
            desk.world.now += SECONDS / 2
            searches.append(event)

    assert [each.reason for each in desk.tick(slow_down).values()] == [Reason.CREATED] * 2
    assert len(searches) == 2


def test_method_matches_a_traceback_that_names_no_class():
    desk = crash()
    (exception,) = desk.sample.exceptions
    frames = [replace(frame, function=f"Parcel.{frame.function}") for frame in exception.frames]
    desk.sample = replace(desk.sample, exceptions=[replace(exception, frames=frames)])
    report(desk)
    desk.tick()
    assert read_hint(desk) == "#1 may be the same bug."


def compose_body(desk, **changes):
    counts, now = total([("alice", tally(title=sign(desk.sample).title))]), desk.world.now
    bundle = Bundle(name(1), frozenset({name(1)}), desk.github.repository, 0, now, counts)
    bundle, posts = replace(bundle, **changes), []

    def steps():
        posts.append((yield from compose(bundle, desk.settings, now, open_issues=OpenIssues())))

    desk.follow(steps())
    return posts[0].body


def test_pattern_matches_a_message_that_its_sample_lacks():
    desk = crash()
    report(desk, PYTHON.replace("has no weight", "has no label"))
    assert "#1 may be" in compose_body(desk, pattern=Pattern("parcel <n> has no *", type="ValueError"))
    assert "#1 may be" not in compose_body(desk)


def test_outage_costs_no_request():
    desk = crash()
    compose_body(desk, group="c1-" + "0" * 32)
    assert desk.github.calls == []
