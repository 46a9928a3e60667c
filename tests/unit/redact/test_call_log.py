"""Playwright's call log neither splits an error nor leaves the fleet.

`data/playwright.json` was recorded with Chromium and Playwright 1.66, unless a name says otherwise.
"""

import json
import re
from pathlib import Path

import pytest

from aggregator.base.steps import finish
from aggregator.issues.text import heading, render
from aggregator.output.lines import clean
from aggregator.output.traces import read_text
from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.records.sample import redact_in_steps
from aggregator.redact import hide_quoted_values
from aggregator.redact.call_log import cut_call_log
from aggregator.reporters.job import prepare_trace, read_outputs
from aggregator.signature import sign
from tests.unit.issues.text.test_render import BUNDLE, NOW, SETTINGS

MESSAGES = json.loads((Path(__file__).parents[1] / "data/playwright.json").read_text())
CRASH = MESSAGES.pop("crash of Node.js")
PRIVATE = re.compile("Heron|lantern|Preset|[aA]da\\b|Grace|Oak|Wool|Bread|cookies")


def error(message, logs=()):
    raised = ExceptionInfo("TimeoutError", frames=[Frame("buy", "crawler")])
    return ErrorRecord(message=message, exceptions=[raised], logs=list(logs))


def store(record):
    return finish(redact_in_steps(record, {}))


def publish(record):
    stored = store(record)
    return "\n".join(
        (
            sign(record).title,
            heading.title(BUNDLE, stored, SETTINGS),
            render.body(BUNDLE, stored, SETTINGS, NOW),
        )
    )


def test_pages_attempts_and_versions_do_not_split_a_click():
    clicks = [
        MESSAGES[name] for name in ("click", "click on another page", "async click", "click in 1.45")
    ]
    clicks += [
        clicks[0].replace("Oak desk lamp", text) for text in ("HTTP 404", "sh: lamp: not found\n")
    ]
    assert len({sign(error(message)).group for message in clicks}) == 1
    assert len({sign(error(repr(message))).name for message in clicks}) == 1
    assert (
        sign(error(clicks[0])).name != sign(error(clicks[0].replace("locator(", "get_by_text(", 1))).name
    )


@pytest.mark.parametrize("name", ["expect text", "two matches", "expect with two matches"])
def test_the_text_of_a_page_does_not_name_an_error(name):
    other = MESSAGES[name].replace("Ada", "A much longer text " * 40)
    assert sign(error(other)).name == sign(error(MESSAGES[name])).name


def test_a_page_that_pushes_the_call_log_out_of_the_message_is_not_published():
    records = [
        error(MESSAGES["expect text"].replace("Ada", text * 3_000)).cut() for text in ("Ada\n", "Oak ")
    ]
    assert sign(records[0]).name == sign(records[1]).name
    assert not PRIVATE.search(publish(records[0]))


@pytest.mark.parametrize("name", MESSAGES)
def test_no_typed_value_and_no_text_of_the_page_is_published(name):
    message = MESSAGES[name]
    assert sign(error(message)).name == sign(store(error(message))).name
    assert not PRIVATE.search(publish(error(message)))
    assert hide_quoted_values(hidden := hide_quoted_values(message)) == hidden
    lines = message.splitlines()
    for logs in [repr(message)], [json.dumps(message)], lines, [f"web-1  | {line}" for line in lines]:
        public = select_public(store(error("failed", [*logs, "the next page"])), everything=False)
        assert not PRIVATE.search("\n".join(public.logs))
        assert public.logs[-1] == "the next page"


@pytest.mark.parametrize("name", ["click", "fill", "wait_for_selector", "two matches"])
def test_log_lines_may_begin_within_a_call_log(name):
    lines = MESSAGES[name].splitlines()
    for start in range(len(lines)):
        assert not PRIVATE.search(str(select_public(error("", lines[start:]), everything=False).logs))


@pytest.mark.parametrize(
    ("name", "selector", "reason"),
    [
        ("click", ".buy", "another element intercepts pointer events"),
        ("fill", "#password", "element is not visible"),
        ("fill with line breaks", "#dis", "element is not enabled"),
        ("select_option", "#s", "did not find some options"),
    ],
)
def test_an_issue_shows_the_first_line_and_the_last_reason(name, selector, reason):
    assert f'Call log:\n  - waiting for locator("{selector}")\n  - {reason}\n' in publish(
        error(MESSAGES[name])
    )


def test_a_crash_of_node_js_keeps_its_message():
    lines = [clean(line) for line in CRASH.splitlines()]
    trace = read_outputs(lines, [], False).trace
    raised = trace and read_text("\n".join(prepare_trace(trace.lines)))
    assert raised
    assert sign(error(raised.message)).name == sign(error(MESSAGES["fill in Node.js"])).name
    assert not PRIVATE.search(publish(error(raised.message, lines)))


@pytest.mark.parametrize(
    "message",
    [
        "cannot export Call log: the disk is full",
        "bad export\nCall log:\n  - waiting for an agent\n  - hung up",
        "wrong total\nActual value: 3",
        'bad step:\n- fill("red")\n  - echo "done"\n  - text: hello',
    ],
)
def test_messages_of_other_programs_stay(message):
    assert cut_call_log(message) == hide_quoted_values(message) == message
