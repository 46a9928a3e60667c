"""Compares what a maintainer sees in the issues with what is true. It never looks at the state of the filer.

An issue is about a test if its title or body names it. The excerpt does not count: it may show any test.
"""

import re
from collections import Counter, defaultdict
from math import inf
from typing import NamedTuple

from aggregator.cluster.replica import DECISION_BYTES
from aggregator.github.calls import Issue
from tests.month.actions import VirtualActions
from tests.month.plan import BEGIN, DAY, HOUR, MINUTE, Break, Plan

COMMENTS, OUTAGE_ISSUES = 6, 3  # at most
OFTEN = 10  # failures, after which a flaky test must have its label

UNSEEN = "breaks without an open issue from their third red run"
CLOSED_EARLY = "breaks whose issue closed before the fix"
CLOSED_LATE = "breaks whose issue was open after the step passed"
OLD_REASON = "breaks of a flaky test whose new reason was not shown"
NOISY = "flaky tests with more than six comments"
MISLABELLED = "tests with a wrong or missing label flaky"
FLOOD = "outages with no issue, or more than three"
BASELESS = "issues about nothing that failed"
LEFT_OPEN = "issues that were open in the end"
TOO_LARGE = "months with a decision that was too large"
KINDS = (
    UNSEEN,
    CLOSED_EARLY,
    CLOSED_LATE,
    OLD_REASON,
    NOISY,
    MISLABELLED,
    FLOOD,
    BASELESS,
    LEFT_OPEN,
    TOO_LARGE,
)

_EXCERPT = re.compile(r"(?ms)^```.*?^```")


class Course(NamedTuple):
    """The moments of a break. `inf`: never."""

    first_red: float  # a job has ended
    second_commit: float  # a run has ended
    third_red: float  # likewise
    fixed: float  # the fix is pushed
    passed: float  # each job that had it has passed the step with the fix


class Judge:
    def __init__(self, plan: Plan, github: VirtualActions) -> None:
        self.plan, self.github = plan, github
        self.wrong: dict[tuple[str, str], str] = {}  # by kind and subject: when it first showed
        self.comments = Counter[str]()  # by flaky test, without those about a real break
        self.all_comments = Counter[str]()
        self.issues = defaultdict[str, set[int]](set)  # by word
        self.story: list[tuple[float, str]] = []
        self.largest = 0
        self._numbers = {commit.sha: commit.number for commit in plan.commits}
        self._steps = [
            (attempt.run, job, step)
            for attempts in github.runs
            for attempt in attempts
            for job in attempt.jobs
            for step in job.steps
        ]
        self.courses = {each: self._find_course(each) for each in plan.breaks}
        self._flaky = {each.word for each in plan.flakes}
        self._seen: dict[int, tuple[Issue, int]] = {}  # with the number of its comments
        self._about: dict[int, set[str]] = {}
        self._before = self._now = 0.0

    def _find_course(self, broken: Break) -> Course:
        red, passed = [], {}
        for run, job, step in self._steps:
            if broken in step.causes:
                red.append((run, job))
            elif (
                step[:2] == (broken.command, "success")
                and self._numbers[run.commit] >= broken.commits.stop
            ):
                passed[job.name] = min(run.ended, passed.get(job.name, inf))
        red.sort(key=lambda each: each[0].ended)
        ends = sorted({run.id: run.ended for run, _ in red if run.attempt == 1}.values())
        return Course(
            min((job.ended for _, job in red), default=inf),
            min((run.ended for run, _ in red if run.commit != red[0][0].commit), default=inf),
            ends[2] if len(ends) > 2 else inf,
            self.plan.commits[broken.commits.stop].at,
            max((passed[job.name] for _, job in red), default=inf),
        )

    def look(self, now: float) -> None:
        """Call it after each poll that was filed. `now`: when that poll began."""
        self._before, self._now = self._now, now
        for number, stored in self.github.issues.items():
            if self._seen.get(number) != (stored.issue, len(stored.comments)):
                self._on_change(stored.issue, [each.body for each in stored.comments])
        opened = self.github.open_issues()
        for broken, course in self.courses.items():
            own = [each for each in opened if broken.word in self._about[each.number]]
            is_due = course.third_red <= now and (
                now < course.fixed or (self._before < course.third_red and now < course.passed)
            )
            has_new_reason = now >= course.second_commit and any(
                each.word == broken.word and each.reason != broken.reason for each in self.plan.flakes
            )
            if is_due and not own:
                self._blame(UNSEEN, broken.word)
            elif is_due and has_new_reason and not any(broken.reason in each.body for each in own):
                self._blame(OLD_REASON, broken.word)
            is_alone = any(self._about[each.number] == {broken.word} for each in own)
            if is_alone and now >= course.passed and broken.word not in self._flaky:
                self._blame(CLOSED_LATE, broken.word)

    def _on_change(self, issue: Issue, comments: list[str]) -> None:
        old, count = self._seen.get(issue.number, (None, 0))
        text, earlier = issue.title + _EXCERPT.sub("", issue.body), self._about.get(issue.number)
        words = {each.word for each in (*self.plan.breaks, *self.plan.flakes) if each.word in text}
        words |= {each.word for each in self.plan.outages if each.word in issue.title + issue.body}
        self._seen[issue.number], self._about[issue.number] = (issue, len(comments)), words
        for word in words:
            self.issues[word].add(issue.number)
        if not words:
            self._blame(BASELESS, f"#{issue.number}")
        if "flaky" in issue.labels and not any(
            issue.number in self.issues[word] for word in self._flaky
        ):
            for word in words & {each.word for each in self.plan.breaks}:
                self._blame(MISLABELLED, word)
        begun = {
            each.word: course
            for each, course in self.courses.items()
            if each.word in words and course.first_red <= self.github.world.now
        }
        if not issue.open and (old is None or old.open):
            for word in (word for word, course in begun.items() if self._now < course.fixed):
                self._blame(CLOSED_EARLY, word)
        is_real = any(self._before < course.passed for course in begun.values())
        for word in words & self._flaky:
            self.all_comments[word] += len(comments) - count
            self.comments[word] += 0 if is_real else len(comments) - count
        if old is None or (old.open, old.labels, earlier) != (issue.open, issue.labels, words):
            state = ("open" if issue.open else "closed") + ", flaky" * ("flaky" in issue.labels)
            self._tell(f"#{issue.number} {state} {sorted(words)}: {issue.title}")
        for comment in comments[count:]:
            self._tell(f"#{issue.number} comment {sorted(words)}: {comment.splitlines()[1][:60]}")

    def finish(self, largest: int) -> None:
        """`largest`: bytes of a decision."""
        self.largest = largest
        for flake in self.plan.flakes:
            if self.comments[flake.word] > COMMENTS:
                self._blame(NOISY, f"{flake.word} at {flake.rate:.0%}: {self.comments[flake.word]}")
            is_labelled = any("flaky" in self._seen[each][0].labels for each in self.issues[flake.word])
            if not is_labelled and sum(flake in step.causes for _, _, step in self._steps) >= OFTEN:
                self._blame(MISLABELLED, flake.word)
        for outage in self.plan.outages:
            if not 1 <= len(self.issues[outage.word]) <= OUTAGE_ISSUES:
                self._blame(FLOOD, f"{outage.word}: {len(self.issues[outage.word])}")
        for issue in self.github.open_issues():
            self._blame(LEFT_OPEN, f"#{issue.number}")
        if largest > DECISION_BYTES:
            self._blame(TOO_LARGE, f"{largest} bytes")

    def write_story(self) -> list[str]:
        """All runs and all changes of issues, in the order of time."""
        lines = list(self.story)
        for attempt in (each for attempts in self.github.runs for each in attempts):
            run, jobs = attempt.run, []
            for job in (each for each in attempt.jobs if each.conclusion != "success"):
                causes = [
                    f"{type(each).__name__} {each.word}" for step in job.steps for each in step.causes
                ]
                jobs.append(f"; {job.name}: {', '.join(causes) or job.conclusion}")
            what = (
                f"{run.name} {run.number}.{run.attempt} {run.event} commit {self._numbers[run.commit]}"
            )
            lines.append((run.ended, f"{what} {run.conclusion}{''.join(jobs)}"))
        return [f"{_clock(at)} {text}" for at, text in sorted(lines, key=lambda each: each[0])]

    def _blame(self, kind: str, subject: str) -> None:
        if (kind, subject) not in self.wrong:
            self.wrong[kind, subject] = _clock(self._now)
            self._tell(f"WRONG {kind}: {subject}")

    def _tell(self, text: str) -> None:
        self.story.append((self.github.world.now, text))


def _clock(at: float) -> str:
    seconds = int(at - BEGIN)
    return f"day {seconds // DAY} {seconds % DAY // HOUR:02}:{seconds % HOUR // MINUTE:02}"
