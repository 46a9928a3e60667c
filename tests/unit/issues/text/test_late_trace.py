"""An issue that was filed without a stack trace gets it later."""

import pytest
from msgspec.structs import replace

from aggregator.base.old_formats import FORMER_NO_TRACE
from aggregator.github.calls import EditIssue, ListIssues, ReadIssue, ReadSample
from aggregator.issues.text.gap import NO_TRACE, shorten_body
from aggregator.issues.text.issue_status import BODY_CHARS
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from tests.simulation.github import Stored
from tests.unit.desk import LOCAL, Desk, github
from tests.unit.factories import name

FRAMES = [Frame(each, "shop", "shop.py", in_app=True) for each in ("outermost", "between", "innermost")]
SAMPLE = ErrorRecord(message="number 1", exceptions=[ExceptionInfo("ValueError", frames=FRAMES)])


@pytest.fixture(autouse=True)
def list_has_short_bodies(monkeypatch):
    monkeypatch.setattr(
        Stored, "listed", lambda it, _: replace(it.issue, body=shorten_body(it.issue.body))
    )


def file_without_trace(**changes):
    """The sample arrives afterwards."""
    desk = Desk(github())
    desk.see(**changes)
    desk.tick()
    assert NO_TRACE in body(desk)
    desk.sample = SAMPLE
    desk.wait()
    return desk


def body(desk):
    return desk.github.issues[1].issue.body


def run_and_list_requests(desk):
    calls = []
    desk.tick(lambda event: calls.append(event.call))
    return {type(call) for call in calls if not isinstance(call, LOCAL)}


@pytest.mark.parametrize("days", [0, 3])
def test_issue_of_a_quiet_error_becomes_what_it_would_have_been(days):
    desk, other = file_without_trace().restarted(), Desk(github())
    desk.world.now += days * 86_400
    desk.tick()
    other.sample = SAMPLE
    other.see()
    other.tick()
    first_line, _, rest = body(desk).partition("\n")
    assert rest == body(other).partition("\n")[2]
    assert first_line.startswith("**Last seen on") if days else body(desk) == body(other)
    assert run_and_list_requests(desk) == {ListIssues}


@pytest.mark.long
@pytest.mark.parametrize("sentence", [NO_TRACE, *FORMER_NO_TRACE])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_words_around_the_gap_stay(sentence, newline):
    desk = file_without_trace(title="ValueError: @user sent ``` to http://shop")
    edited = f"```sh\nmake run\n```\n\n{body(desk)}\nI saw it, too."
    edited = edited.replace(NO_TRACE, sentence).replace("\n", newline)
    desk.github.edit(1, edited)
    desk.tick()
    assert "outermost" in body(desk)
    assert sentence not in body(desk)
    assert body(desk).startswith(edited.partition("````text")[0])
    assert body(desk).endswith(edited.partition(sentence)[2])


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (NO_TRACE, ""),
        (NO_TRACE, f"{NO_TRACE} Ask Ann."),
        ("number 1\n", "number 1 (only on Mondays)\n"),
        ("number 1\n", "number 1\n  at cart.total\n"),
    ],
)
def test_edited_gap_stays_and_costs_no_request(old, new):
    desk = file_without_trace()
    desk.github.edit(1, body(desk).replace(old, new))
    assert run_and_list_requests(desk) == {ListIssues}


def test_edit_during_the_run_stays():
    desk = file_without_trace()
    edited = body(desk).replace(NO_TRACE, "It is the cart.")
    desk.tick(lambda event: isinstance(event.call, ReadSample) and desk.github.edit(1, edited))
    assert body(desk) == edited


def test_issue_costs_no_request_while_nobody_has_a_sample():
    desk = file_without_trace()
    desk.sample = None
    assert run_and_list_requests(desk) == {ListIssues}


@pytest.mark.parametrize("call", [ReadIssue, EditIssue])
@pytest.mark.parametrize("lost", ["request", "answer"])
def test_stack_trace_is_added_once_although_github_fails(call, lost):
    desk = file_without_trace()
    desk.tick(lambda event: isinstance(event.call, call) and setattr(event, "lost", lost))
    desk.tick()
    assert body(desk).count("outermost") == 1


def test_issue_waits_while_it_is_closed_or_muted():
    desk = file_without_trace()
    desk.github.close(1, "completed")
    desk.tick()
    desk.github.reopen(1)
    desk.rule("mute", name(1), {"until": "forever"})
    desk.tick()
    assert NO_TRACE in body(desk)
    desk.rule("mute", name(1), None)
    desk.tick()
    assert "outermost" in body(desk)


def test_setting_keeps_late_stack_traces_out_of_issues():
    desk = file_without_trace()
    desk.settings = replace(desk.settings, stack_trace=False)
    desk.tick()
    assert NO_TRACE not in body(desk)
    assert "shop.py" not in body(desk)


def test_nearly_full_issue_gets_what_fits():
    desk = file_without_trace()
    desk.github.edit(1, body(desk).ljust(BODY_CHARS - 20, "x"))
    desk.tick()
    assert "innermost" in body(desk)
    assert len(body(desk)) <= BODY_CHARS


def test_error_that_quotes_a_gap_has_none():
    desk = Desk(github())
    desk.sample = replace(SAMPLE, logs=["```text", "ValueError: number 1", "```", "", NO_TRACE])
    desk.see()
    desk.tick()
    assert run_and_list_requests(desk) == {ListIssues}


def test_sample_of_another_repository_is_not_sought():
    desk, calls = file_without_trace(service="shop"), []
    desk.policy = replace(desk.policy, routes={"billing": "acme/private"})
    desk.see(count=1, service="billing")
    desk.tick(lambda event: calls.append(event.call))
    assert {call.total.sources for call in calls if isinstance(call, ReadSample)} == {
        frozenset({(name(1), "shop", 0)})
    }


@pytest.mark.long
@pytest.mark.parametrize(
    ("library", "allowed", "is_shown"),
    [
        ("sentry.python 2.40.0", False, False),
        (None, False, False),
        ("sentry.python 2.40.0", True, True),
        ("error-aggregator 0.2.0", False, False),
        ("error-aggregator 0.2.0", True, True),
    ],
)
def test_new_and_late_traces_show_variables_only_with_consent(library, allowed, is_shown):
    frames = [replace(each, variables={"street": "9 Wren Lane"}) for each in FRAMES]
    raised = [
        ExceptionInfo("ValueError", frames=frames),
        ExceptionInfo("KeyError", frames=frames, link="cause", parent=0),
    ]
    late, new = file_without_trace(), Desk(github())
    new.see()
    for desk in (late, new):
        desk.sample = replace(SAMPLE, exceptions=raised, context={"library": library})
        desk.settings = replace(desk.settings, variables=allowed)
        desk.tick()
        assert "outermost" in body(desk)
        assert body(desk).count("Wren Lane") == (6 if is_shown else 0)
