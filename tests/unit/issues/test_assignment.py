"""An issue reaches the owner of its innermost owned file, also if GitHub does not answer at first."""

from contextlib import suppress

import pytest
from msgspec.structs import replace

from aggregator.base.rule import Rule
from aggregator.base.times import HOUR
from aggregator.github.calls import AddAssignees, CreateIssue
from aggregator.issues.code.calls import GitObject, ReadBlame, ReadObjects
from aggregator.issues.creating.assignment import RETRY_AGES
from aggregator.issues.text.source import ReadTree, Tree
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from tests.unit.desk import Desk, Killed, github

CODEOWNERS = """
* @olaf
/feeds/plugins/ @mara
/feeds/plugins/shared.py
/feeds/billing.py @acme/payments
/feeds/mail.py lena@example.com
/feeds/main.py @ben
"""
NAMES = ("entry", "store", "plugins/byline", "plugins/shared", "billing", "mail", "main")
PATHS = (*(f"feeds/{name}.py" for name in NAMES), "feeds/plugins/byline.js", "feeds/entry.js")
DECIDED = "`feeds/plugins/byline.py` is the innermost file that has an owner"


def raise_in(*names, root="/srv", **fields):
    """The files are listed from the outermost to the innermost."""
    frames = []
    for line, name in enumerate(names, 1):
        folder = "/venv/site-packages" if name.startswith("library") else f"{root}/feeds"
        frames.append(
            Frame(f"step{line}", "", f"{folder}/{name if '.' in name else name + '.py'}", line)
        )
    return ExceptionInfo("KeyError", frames=frames, **fields)


@pytest.fixture
def desk(monkeypatch):
    made = Desk(github())
    made.github.writers |= {"mara", "olaf", "ben"}
    made.sample = ErrorRecord(message="author", exceptions=[raise_in("plugins/byline", "entry")])
    answers = {
        ReadTree: Tree("", PATHS, "a" * 40),
        ReadObjects: {"HEAD:CODEOWNERS": GitObject("b" * 40, CODEOWNERS)},
        ReadBlame: (),
    }
    usual = made.github._do
    monkeypatch.setattr(
        made.github, "_do", lambda call: answers[type(call)] if type(call) in answers else usual(call)
    )
    made.see()
    return made


def lose(kind, lost=None):
    def script(event):
        if isinstance(event.call, kind) and not event.after:
            event.lost = "request"
            if lost is not None:
                lost.append(event)

    return script


def issue_of(desk):
    return desk.github.issues[1].issue


@pytest.mark.parametrize(
    ("exceptions", "assignees", "path"),
    [
        ([raise_in("main", "plugins/byline", "entry")], ("mara",), "plugins/byline.py"),
        ([raise_in("plugins/byline", "main")], ("ben",), "main.py"),
        ([raise_in("main", "store", "entry", "entry", "entry")], ("ben",), "main.py"),
        ([raise_in("main", "store", "library1", "library2", "entry", "library3")], ("ben",), "main.py"),
        ([raise_in("main", "plugins/shared", "store", "entry")], (), ""),
        ([raise_in("main", "plugins/shared")], ("ben",), "main.py"),
        ([raise_in("main", "billing", "entry")], (), "billing.py"),
        ([raise_in("main", "mail")], (), "mail.py"),
        ([raise_in("plugins/byline.js", "entry.js")], ("mara",), "plugins/byline.js"),
        ([raise_in("main", "store", "entry", root="/venv/site-packages")], ("ben",), "main.py"),
        ([raise_in("main", "entry"), raise_in("entry", "store", link="cause")], ("ben",), "main.py"),
        ([raise_in("main"), raise_in("main", "billing", link="cause")], (), "billing.py"),
        ([raise_in("main"), raise_in("billing", "entry", link="member")], (), "billing.py"),
        ([], (), ""),
    ],
)
def test_first_of_three_innermost_files_that_has_an_owner_decides(desk, exceptions, assignees, path):
    desk.sample = ErrorRecord(message="author", exceptions=exceptions)
    desk.tick()
    issue = issue_of(desk)
    assert issue.assignees == assignees
    assert (f"`feeds/{path}` is the innermost" in issue.body) if path else "CODEOWNERS" not in issue.body
    assert ("belongs to `acme/payments`" in issue.body) == (path == "billing.py")
    desk.github.calls.clear()
    desk.tick()
    assert {"ReadTree", "ReadTimeline"}.isdisjoint(desk.github.calls)


@pytest.mark.parametrize("call", [ReadTree, ReadObjects, AddAssignees])
def test_restarted_filer_repeats_what_github_did_not_answer(desk, call):
    desk.tick(lose(call))
    desk.tick(lose(call))
    assert issue_of(desk).assignees == ()
    desk.restarted().tick()
    assert (issue_of(desk).assignees, issue_of(desk).body.count(DECIDED)) == (("mara",), 1)


def test_owner_outlasts_a_crash_after_the_issue_was_created(desk):
    def kill(event):
        if isinstance(event.call, CreateIssue) and event.after:
            raise Killed

    with suppress(Killed):
        desk.tick(kill)
    desk.restarted().settle()
    assert issue_of(desk).assignees == ("mara",)


@pytest.mark.parametrize("call", [ReadObjects, AddAssignees])
@pytest.mark.parametrize("assignees", [("olaf",), ()])
def test_retry_never_overrules_a_person(desk, call, assignees):
    desk.tick(lose(call))
    desk.github.assign(1, ["olaf"], "olaf")
    desk.github.issues[1].issue = replace(issue_of(desk), assignees=assignees)
    desk.tick()
    assert issue_of(desk).assignees == assignees


def test_rule_goes_before_an_owner_who_is_found_later(desk):
    rule = Rule(assignees=("departed",))
    desk.rule("rule", rule.name, rule.as_value())
    desk.tick(lose(ReadObjects))
    desk.tick()
    assert issue_of(desk).assignees == ()


def test_retries_slow_down_and_end_although_the_filer_restarts(desk):
    lost = []
    for _ in range(len(RETRY_AGES) + 2):
        desk.restarted().tick(lose(ReadObjects, lost))
    assert len(lost) == 1 + RETRY_AGES.count(0)
    for _ in range(10):
        desk.world.now += 6 * HOUR
        desk.restarted().tick(lose(ReadObjects, lost))
    assert len(lost) == 1 + len(RETRY_AGES)
