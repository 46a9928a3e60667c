"""The text of an issue contains everything that a person needs, has no side effects, and fits into GitHub's limits."""

import re
from typing import Any

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from aggregator.counts.tally import Total
from aggregator.github.markers import read_issue_marker
from aggregator.issues.bundles import Related
from aggregator.issues.task import FilingSettings
from aggregator.issues.text import heading, render
from aggregator.issues.text.content import Bundle
from aggregator.issues.text.issue_status import BODY_CHARS
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.records.traceback_text import request_and_task
from tests.unit.factories import name
from tests.unit.strategies import hostile

KEY = b"k" * 32
NOW = 1_800_000_000.0
SETTINGS = FilingSettings(node="alice", login="bot", marker_key=KEY)
TOTAL = Total(
    count=1234,
    first=NOW - 3600,
    last=NOW,
    severity=2,
    title="ValueError: order <n> has no owner in db.get",
    related_key="0" * 16,
    nodes=frozenset({"alice", "bob"}),
    services={"shop": 1200, "api": 34},
    releases={"1.2": 1234},
    samples=(),
)
BUNDLE = Bundle(
    group=name(1),
    groups=frozenset({name(1)}),
    repository="Acme/shop",
    generation=2,
    since=NOW - 60,
    total=TOTAL,
    related=(
        Related(name(3), "ValueError: something else", 7, 12),
        Related(name(4), "ValueError: @team", 2, 0),
    ),
    machines=("gpu1", "gpu2"),
)
DB = Frame("get", "shop.db", "shop/db.py", 3, True, "return rows[name]")
RECORD = ErrorRecord(
    message="order 77 has no owner",
    type="ValueError",
    exceptions=[
        ExceptionInfo(
            "ValueError",
            frames=[
                Frame("main", "shop.cli", "shop/cli.py", 10, True, "run()"),
                Frame("load", "shop.orders", "shop/orders.py", 20, True, "return owner[order]"),
                Frame("get", "lib.cache", "lib/site-packages/lib/cache.py", 5, False),
            ],
        ),
        ExceptionInfo(
            "KeyError",
            "builtins",
            "cause",
            0,
            [Frame("get", "shop.db", "shop/db.py", 3, True, "return rows[name]")],
        ),
    ],
    messages=["'owner'"],
    logs=[f"line {n}" for n in range(160)],
    context={
        "command": "shop run",
        "arguments": {"order": 77},
        "cwd": "~/shop",
        "env": {"LANG": "C.UTF-8", "PATH": "/usr/bin"},
        "host": "gpu1",
        "python": "3.11.9",
        "platform": "Linux",
        "tenant": ["a", 1],
    },
    service="shop",
    release="1.2",
)


def written(bundle: Bundle = BUNDLE, record: ErrorRecord | None = RECORD, **changes: Any) -> str:
    return render.body(bundle, record, msgspec.structs.replace(SETTINGS, **changes), NOW)


def test_the_marker_is_genuine():
    assert read_issue_marker(KEY, written()) == (name(1), 2)


def test_a_body_begins_with_the_status_and_the_line_that_failed():
    status, error, *_ = written().split("\n\n")
    assert status.startswith("**1,234 times in 24 h** on gpu1 and gpu2, ")
    assert (
        error
        == """```text
ValueError: order 77 has no owner
caused by KeyError: 'owner'
  File "shop/db.py", line 3, in get
    return rows[name]
```"""
    )


def test_a_body_names_the_request_and_the_job_that_failed():
    frame = Frame("pay", "shop", "shop/pay.py", 3, True, "charge(card)", {"card": "None"})
    record = ErrorRecord(
        message="no card",
        exceptions=[ExceptionInfo("ValueError", frames=[frame])],
        context={
            "request": {"method": "GET", "route": "/orders/<id>", "status": 500},
            "task": {"name": "send_invoice", "id": "7f3a"},
            "library": "error-aggregator 0.3.1",
        },
    )
    _, error, *sections = written(record=record).split("\n\n")
    assert "    charge(card)\nrequest: GET /orders/<id> → 500\ntask: send_invoice (7f3a)\n" in error
    assert "card = None" not in "".join(sections)
    assert "      card = None" in written(record=record, variables=True)
    assert "card = None" not in written(record=record, stack_trace=False, variables=True)


def test_unusual_requests_and_jobs_are_shown_as_far_as_they_can_be_read():
    for context, expected in (
        ({"request": {"route": "/"}}, {"request": "/"}),
        ({"request": {"method": "GET", "status": [5]}}, {"request": "GET → [5]"}),
        ({"request": "GET /", "task": None}, {}),
        ({"request": {"url": "/"}, "task": {"id": 7}}, {"task": "(7)"}),
    ):
        assert request_and_task(ErrorRecord(message="a", context=context)) == expected


def test_a_body_has_all_the_diagnostics():
    for text in (
        "shop/orders.py",
        "return owner[order]",
        "direct cause of the following exception",
        "| `command` | `shop run` |",
        "| `cwd` | `~/shop` |",
        "| `LANG` | `C.UTF-8` |",
        "line 159",
        "line 60",
        "| `python` | `3.11.9` |",
        "| `platform` | `Linux` |",
        "| `tenant` | `a`, `1` |",
        "Similar errors in the same place: #12 and 1 without an issue.",
        f"aggregator mute {name(1)[:15]}`",
    ):
        assert text in written(), text


def test_context_is_a_table_whose_values_cannot_leave_their_cells():
    context = {
        "tags": {"region": "eu", "db": {"port": 5432}},
        "a|b": "x | `y`\nz",
        "ids": list(range(25)),
    }
    record = msgspec.structs.replace(RECORD, context=context)
    assert "| `tags` | `region: eu`, `db.port: 5432` |" in written(record=record, variables=True)
    rows = written(record=record).splitlines()
    assert "| `tags` | `region: eu`, `db: …` |" in rows
    assert "| `a\\|b` | `x \\| \u02cby\u02cb z` |" in written(record=record, variables=True).splitlines()
    assert any(row.endswith("`19`, and 5 more |") for row in rows)


def test_fields_of_the_job_are_named_by_their_top_level_keys():
    fields = {"balances.Ada Okafor": "3", "args.0": "asthma", "args.1": "4", "feed_uid": "json"}
    fields |= {"Ada Okafor": "1", "ada.okafor": "1"}
    record = msgspec.structs.replace(RECORD, log_fields=fields)
    text = written(record=record)
    assert "\nfields: balances, args, feed_uid\n" in text
    assert not any(each in text.lower() for each in ("okafor", "asthma", "log_fields"))
    assert "run `aggregator show s1-" in text
    assert "balances.Ada Okafor: 3" in written(record=record, variables=True)


@pytest.mark.parametrize(
    "context",
    [
        {"owed": {"asthma": 3}},
        {"owed": [{"asthma": 3}]},
        {"tags": {"owed": {"asthma": 3}}},
        {"tags": {"owed": "{'asthma': 3, 'cut"}},
        {"tags": {"owed.okafor": 3}},
        {"env": {"asthma": 3}},
        {"packages": {"asthma": "3.5"}, "library": "error-aggregator 0.31.0"},
        {"extra": {"owed": {"asthma": 3}}, "library": "sentry.python 2.0"},
    ],
)
def test_nested_key_is_published_only_with_all_values(context):
    record = msgspec.structs.replace(RECORD, context=context)
    assert not re.search("asthma|okafor", written(record=record))
    assert re.search("asthma|okafor", written(record=record, variables=True))


def test_a_body_has_no_noise():
    for text in ("PATH", "alice", "`host`"):
        assert text not in written(), text


def test_only_the_last_hundred_log_lines_are_shown():
    assert "line 59\n" not in written()


def test_the_stack_trace_can_be_left_out():
    assert "shop/orders.py" not in written(stack_trace=False)
    assert "order 77 has no owner" in written(stack_trace=False)


def test_members_of_a_group_are_shown_below_it():
    group = ErrorRecord(
        message="two of them",
        exceptions=[
            ExceptionInfo("ExceptionGroup"),
            ExceptionInfo("ValueError", link="member", parent=0),
            ExceptionInfo("OSError", link="member", parent=0),
            ExceptionInfo("KeyError", link="context", parent=2),
        ],
        messages=["first", "second", "inner"],
    )
    text = written(record=group)
    order = [
        text.index(part)
        for part in (
            "ExceptionGroup: two",
            "| ValueError: first",
            "| KeyError: inner",
            "| OSError: second",
        )
    ]
    assert order == sorted(order)


def test_issue_without_a_record_has_counts_and_title():
    text = written(record=None)
    assert "ValueError: order" in text
    assert "1,234" in text
    assert "<details>" not in text


def test_a_secret_that_reached_the_record_does_not_reach_the_issue():
    secret = "ghp_" + "a1B2" * 9
    leaky = msgspec.structs.replace(
        RECORD,
        message=f"bad token {secret}",
        logs=[secret],
        context={"command": f"x --token {secret}", "k": {"a": secret}},
    )
    bundle = msgspec.structs.replace(
        BUNDLE, total=msgspec.structs.replace(TOTAL, title=f"ValueError: {secret}")
    )
    assert secret not in written(bundle, leaky)
    assert secret not in heading.title(bundle, leaky, SETTINGS)


FULL = ErrorRecord(
    message="@" * 8192,
    exceptions=[
        ExceptionInfo("E" * 256, frames=[Frame("f" * 256, "m", "p" * 200, 1, True, "@" * 300)] * 200)
        for _ in range(4)
    ],
    messages=["`" * 8192] * 3,
    logs=["@#" * 1000] * 1000,
    context={
        "command": "\u202e" * 4096,
        "env": {f"N{i}": "é" * 4096 for i in range(200)},
    }
    | {f"k{i}": "`" * 4096 for i in range(200)},
)


@pytest.mark.long
def test_largest_record_fits_and_lists_the_omitted_parts():
    text = written(record=FULL)
    assert len(text) <= BODY_CHARS
    assert len(text.encode()) <= BODY_CHARS
    assert re.search(r"\[cut: [\d,]+ characters\]", text)
    assert "The table leaves out" in text
    assert "Similar errors" in text
    assert fences_are_closed(text)


def fences_are_closed(text: str) -> bool:
    """Whether every fence is closed by one of the same kind that is at least as long, as in CommonMark."""
    opened = ""
    for line in text.split("\n"):
        found = re.match(r" {0,3}(`{3,}|~{3,})(.*)$", line)
        if found and not opened:
            opened = found[1]
        elif (
            found and not found[2].strip() and found[1][0] == opened[0] and len(found[1]) >= len(opened)
        ):
            opened = ""
    return not opened


def outside_fences(text: str) -> str:
    kept: list[str] = []
    opened = ""
    for line in text.split("\n"):
        found = re.match(r" {0,3}(`{3,}|~{3,})(.*)$", line)
        if not opened and found:
            opened = found[1]
        elif (
            opened
            and found
            and not found[2].strip()
            and found[1][0] == opened[0]
            and len(found[1]) >= len(opened)
        ):
            opened = ""
        elif not opened:
            kept.append(line)
    return "\n".join(kept)


records = st.builds(
    ErrorRecord,
    message=hostile.filter(lambda text: bool(text.strip())),
    type=hostile,
    exceptions=st.lists(
        st.builds(
            ExceptionInfo,
            type=hostile,
            module=hostile,
            frames=st.lists(
                st.builds(Frame, function=hostile, file=hostile, source=hostile), max_size=3
            ),
        ),
        max_size=3,
    ),
    messages=st.lists(hostile, max_size=3),
    logs=st.lists(hostile, max_size=5),
    context=st.dictionaries(
        st.one_of(hostile, st.sampled_from(["command", "arguments", "cwd", "env"])),
        st.one_of(hostile, st.dictionaries(hostile, hostile, max_size=2), st.none(), st.integers()),
        max_size=5,
    ),
    service=hostile,
)


def hostile_bundle(text: str) -> Bundle:
    total = msgspec.structs.replace(
        TOTAL, title=f"E: {text}", services={text or "x": 3}, releases={text or "x": 3}
    )
    return msgspec.structs.replace(
        BUNDLE, total=total, related=(Related(name(9), text, 1, 5),), machines=(text,)
    )


@settings(suppress_health_check=[HealthCheck.too_slow], deadline=None)
@given(records, hostile)
@pytest.mark.long
def test_text_of_a_record_has_no_effect_on_github(record: ErrorRecord, text: str):
    body = written(hostile_bundle(text), record)
    assert fences_are_closed(body)
    assert len(re.findall("<!-- error-aggregator:1", body)) == 1
    assert len(re.findall("<!-- error-aggregator-status", body)) == 1
    assert re.search(r"@(?!\u200b)\w", body) is None
    plain = re.sub(r"</?details>(<summary>[A-Z][a-z ]+</summary>)?", "", outside_fences(body))
    assert set(re.findall(r"#\d+", plain)) == {"#5"}
    assert not re.search(r"<(?!!-- /?error-aggregator)\w", plain.replace("\\<", ""))
    assert not re.search("[\u202a-\u202e\u2066-\u2069\x00\x1b]", body)
    body.encode()


@settings(deadline=None)
@given(
    records,
    hostile,
    st.sampled_from(
        ["{type}: {message} in {function}", "[Auto-Generated] {type}: {message}", "{service}"]
    ),
)
@pytest.mark.long
def test_title_is_one_short_line_without_effects(record: ErrorRecord, text: str, template: str):
    title = heading.title(
        hostile_bundle(text), record, msgspec.structs.replace(SETTINGS, title=template)
    )
    assert 0 < len(title) <= heading.TITLE_CHARS
    assert len(title.splitlines()) == 1
    assert re.search(r"@\w|[\u200b-\u200f]", title) is None
    title.encode()


def title_of(known: str, record: ErrorRecord | None, template: str = SETTINGS.title) -> str:
    """The title of the issue if `errors` shows the title `known`."""
    bundle = msgspec.structs.replace(BUNDLE, total=msgspec.structs.replace(TOTAL, title=known))
    return heading.title(bundle, record, msgspec.structs.replace(SETTINGS, title=template))


@pytest.mark.parametrize(
    "known",
    [
        *(
            "ValueError: order <n> has no owner in db.get",
            "KeyError: 'bf16' in cart.total",
            "E: broken",
        ),
        *(
            "TimeoutError in db.get",
            "TimeoutError",
            "E: not found in table",
            "E: open '<path>' in <lambda>",
        ),
    ],
)
def test_the_default_title_is_the_one_that_the_nodes_agree_on(known: str):
    published = re.sub("<n>|<path>", "…", known)
    other = msgspec.structs.replace(RECORD, message="order 78 has no owner")
    assert {title_of(known, record) for record in (RECORD, other, None)} == {published}


def test_random_word_in_the_type_does_not_reach_the_title():
    assert title_of("Xq7Zk2Vb9Wm4Jt8Lp3Rd: failed", None).startswith("[redacted")


def test_issue_links_to_its_page_once():
    link = f"this error's page](https://errors.example/errors/{BUNDLE.group})"
    for variables, sentence in ((False, f"To see them, [open {link} or run `"), (True, f"[Open {link}")):
        filing = msgspec.structs.replace(SETTINGS, site="https://errors.example/", variables=variables)
        text = render.body(BUNDLE, RECORD, filing, NOW)
        assert sentence in text
        assert text.count(link) == 1


def test_title_follows_its_template():
    known = "ValueError: order <n> has no owner in db.get"
    assert (
        title_of(known, RECORD, "{function}: {message} ({type})")
        == "db.get: order … has no owner (ValueError)"
    )
    assert (
        title_of("TimeoutError in db.get", RECORD, "[Auto] {type}: {message}") == "[Auto] TimeoutError"
    )


@pytest.mark.parametrize(
    ("templates", "severity", "expected"),
    [
        (("bug", "severity:{severity}"), 2, ("error-aggregator", "bug", "severity:high")),
        (
            ("auto-generated", "bug", "{priority}"),
            3,
            ("error-aggregator", "auto-generated", "bug", "priority"),
        ),
        (("auto-generated", "bug", "{priority}"), 1, ("error-aggregator", "auto-generated", "bug")),
        (("Bug", "bug", "error-aggregator", ""), 0, ("error-aggregator", "Bug")),
        (("a,b", "x" * 60), 0, ("error-aggregator", "a b", "x" * 50)),
    ],
)
def test_issue_has_the_expected_labels(
    templates: tuple[str, ...], severity: int, expected: tuple[str, ...]
):
    bundle = msgspec.structs.replace(BUNDLE, total=msgspec.structs.replace(TOTAL, severity=severity))
    assert heading.labels(bundle, msgspec.structs.replace(SETTINGS, labels=templates)) == expected


def test_a_generated_password_without_a_name_does_not_reach_the_issue():
    secret = "ZqvTxmKp9Lw2xRbj"
    leaky = msgspec.structs.replace(
        RECORD,
        message=f"Duplicate entry {secret}",
        logs=[f"HTTPBasicAuth('app', '{secret}')"],
        context={"row": ["api", secret]},
    )
    bundle = msgspec.structs.replace(
        BUNDLE, total=msgspec.structs.replace(TOTAL, title=f"ValueError: Duplicate entry {secret}")
    )
    assert secret not in written(bundle, leaky)
    assert secret not in heading.title(bundle, leaky, SETTINGS)
