"""The text of a CI issue follows its newest failure, and keeps what people wrote."""

import re
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from aggregator.ci.issues import text
from aggregator.ci.logs.advice import ADVICE
from aggregator.issues.text import heading, issue_status
from aggregator.state.ci import CiError, Position
from node.ci.cli.analyze import describe
from tests.unit.ci_logs import RUN, analyze, record_of, step
from tests.unit.issues.text.test_render import BUNDLE, NOW, SETTINGS

ERROR = CiError(
    "acme/shop", "abc", "broken", 1, 1, branch="main", commits=("a" * 40, "b" * 40), jobs=((1, "test"),)
)
TEST = record_of("pytest", "```\n- Step: `x`\nFAILED tests/test_a.py::test_a - assert 41 == 42")
TYPES = record_of("tsc", "a.ts(3,5): error TS2532: no object")
SCRIPT = record_of("cd site\n\n./publish $TARGET --password=hunter2", "no luck")


def write(record, error=ERROR, settings=SETTINGS):
    return text.body(replace(BUNDLE, ci=error), error, record, settings, NOW)


def without_marks(body):
    """As earlier releases wrote it."""
    return re.sub(r" <!-- ci-advice -->|<!-- ci-title \w+ -->", "", body)


@pytest.mark.long
@pytest.mark.parametrize("old", [TEST, TYPES, SCRIPT, None])
@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_body_with_a_newer_failure_is_like_a_new_one(old, end):
    for settings in SETTINGS, replace(SETTINGS, stack_trace=False):
        for new in TEST, TYPES, SCRIPT:
            before, after = (write(each, settings=settings).replace("\n", end) for each in (old, new))
            assert text.with_failure(before, new, settings) == after


def test_body_of_an_earlier_release_gets_the_newer_failure():
    body = text.with_failure(without_marks(write(TEST)), TYPES, SETTINGS)
    assert without_marks(body) == without_marks(write(TYPES))


@pytest.mark.long
@pytest.mark.parametrize("note", ["Mine.", "```\nmy log\n```", "- Tried:\n  - `pytest -x`"])
def test_notes_stay_wherever_people_put_them(note):
    parts = write(TEST).split("\n\n")
    for place in range(len(parts) + 1):
        body = text.with_failure("\n\n".join([*parts[:place], note, *parts[place:]]), TYPES, SETTINGS)
        assert sorted(body.split("\n\n")) == sorted([note, *write(TYPES).split("\n\n")])


def test_rewritten_body_gets_the_failure_once_and_a_full_one_stays():
    body = text.with_failure("Mine.", TEST, SETTINGS)
    assert text.with_failure(body, TYPES, SETTINGS) == text.with_failure("Mine.", TYPES, SETTINGS)
    full = "x" * issue_status.BODY_CHARS
    assert text.with_failure(full, TEST, SETTINGS) == full


def test_title_is_ours_until_somebody_changes_it():
    def is_ours(title, body):
        return text.has_own_title(SimpleNamespace(title=title, body=body), BUNDLE, TEST, SETTINGS)

    body, newer = write(TYPES), text.title_of(BUNDLE, TEST, SETTINGS)
    for title, written in [
        (heading.title(BUNDLE, TYPES, SETTINGS), body),
        (newer, text.with_title(body, newer)),
        (newer, text.with_title(without_marks(body), newer)),
        ("CI failed: a.ts(<n>,<n>): error TS<n>: no object", without_marks(body)),
    ]:
        assert is_ours(title, written)
        assert is_ours(f"{title} (s1-0123abc)", written)
        assert not is_ours(f"Urgent: {title}", written)


def test_unknown_failure_gives_its_script_instead_of_advice():
    body = write(SCRIPT)
    assert "cd site\n\n./publish $TARGET --password=[redacted]\n" in body
    assert ADVICE["unknown"] not in body
    assert "./publish" not in write(SCRIPT, settings=replace(SETTINGS, stack_trace=False))
    shown = describe(analyze(step("cd site\n./publish", "no luck")))
    assert "Advice    This script failed:\n            cd site\n            ./publish\n" in shown


def test_unknown_failure_of_an_action_names_the_action():
    log = "##[group]Run acme/publish@v2\nwith:\n  site: shop\n##[endgroup]\n##[error]no luck\n"
    assert analyze(log).advice == "This action failed:\nacme/publish@v2"


def test_only_a_manual_run_is_named_by_its_title():
    for event, is_named in ("workflow_dispatch", True), ("push", False):
        record = record_of("make", "no luck", replace(RUN, event=event, title="Deploy staging"))
        assert ("Deploy staging" in write(record)) == is_named


def test_status_line_explains_each_state():
    on_tag = {replace(RUN, is_tag=True, branch="v1.2").key_of("test"): Position(1, 1, 1)}
    for words, error in {
        "**Broken** on `main`": ERROR,
        "the tag `v1.2`": replace(ERROR, branch="v1.2", red=on_tag),
        "also known to be flaky": replace(ERROR, flaky_by="returns"),
        "seven quiet days, without comments": replace(ERROR, phase="frequent", flaky_by="returns"),
        "the failed step passed": replace(ERROR, phase="fixed", green_run=7),
    }.items():
        assert words in write(TEST, error)
        assert text.shows_flaky(write(TEST, error)) == error.is_flaky


def test_comment_says_why_a_flaky_test_is_broken():
    for commits, words in (10, "ten commits"), (2, "new reason"):
        comment = text.why_broken(replace(ERROR, streak=tuple(range(commits))))
        assert words in comment
        assert "...".join(ERROR.commits) in comment
