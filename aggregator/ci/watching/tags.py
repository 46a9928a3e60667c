"""Tells runs on tags from runs on branches. A run has only the bare name of its ref.

The list of tags may have thousands of entries, and that of branches changes with each push. So this asks for single
names, once each, and only if the answer can change an error.
"""

import re
from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from aggregator.ci.calls import ReadRef
from aggregator.ci.runs import JOB_CHARS, Run, Scope, mask_numbers
from aggregator.github.calls import Steps, ask
from aggregator.state.ci import CiError

REMEMBERED = 2_000  # answers; the oldest one is dropped
NEIGHBOURS = 5  # latest runs with a similar name that are looked up with a tag
AT_FIRST = 30  # names that the first poll looks up
_BRANCH_EVENTS = ("pull_request", "merge_group", "schedule", "dynamic")  # beginnings
_VERSION = re.compile(r"v?\d{1,9}(?:\.\d{1,9}){2,3}(?:[-.]?(?:alpha|beta|rc|a|b)\.?\d{0,9})?")


class Tags:
    def __init__(self) -> None:
        # By name and commit. Without a commit, the answer holds for all.
        self._known: dict[tuple[str, str], bool] = {}

    def mark(self, run: Run) -> Run:
        """With `is_tag`, as far as that is known."""
        return replace(run, is_tag=True) if self._recall(run) else run

    def may_be_watched(self, run: Run, scope: Scope) -> bool:
        return not scope.why_not(replace(run, is_tag=self._recall(run) is not False))

    def identify(self, run: Run, others: Iterable[Run] = ()) -> Steps[Run]:
        """With `is_tag`. Afterwards `mark` also knows the latest of `others` on the line of this tag."""
        yield from self._look_up(run)
        run = self.mark(run)
        if run.is_tag and not run.is_green:
            alike = (each for each in others if _line_of(each) == _line_of(run))
            for each in sorted(alike, key=lambda each: each.id)[-NEIGHBOURS:]:
                yield from self._look_up(each)
        return run

    def identify_latest(self, runs: list[Run]) -> Steps[None]:
        """Look up the names whose last run is not green: the newest ones, and versions before all others."""
        latest = {(run.path, run.branch): run for run in runs if self._recall(run) is not False}
        wanted = [run for run in latest.values() if not run.is_green]
        for run in sorted(wanted, key=lambda run: (is_version(run.branch), run.id))[-AT_FIRST:]:
            yield from self.identify(run, runs)

    def _recall(self, run: Run) -> bool | None:
        if run.on_default or run.from_fork or run.is_ignored or not run.branch:
            return False
        if run.is_tag or run.event == "release":
            return True
        if run.event.startswith(_BRANCH_EVENTS):
            return False
        return self._known.get((run.branch, run.commit), self._known.get((run.branch, "")))

    def _look_up(self, run: Run) -> Steps[None]:
        if self._recall(run) is not None:
            return
        tagged = yield from ask(ReadRef(run.repository, f"tags/{run.branch}"))
        if not tagged and not is_version(run.branch):
            self._known[run.branch, ""] = False
        elif (yield from ask(ReadRef(run.repository, f"heads/{run.branch}"))):
            # A tag may share its name with a branch, now or later.
            self._known[run.branch, run.commit] = tagged == run.commit
        else:  # also a version without any ref: people delete the tag of a release that failed
            self._known[run.branch, ""] = True
        if len(self._known) > REMEMBERED:
            del self._known[next(iter(self._known))]


def is_version(name: str) -> bool:
    """Such as `v1.2.3` or `cart@1.2.3-rc.1`. Branches are often called `v2`, `3.12` or `release/1.2.3`."""
    return bool(_VERSION.fullmatch(name.rpartition("@")[2]))


def has_failed_on_line(error: CiError, run: Run) -> bool:
    """Whether a green run would concern the error if it ran on a tag."""
    if error.workflow != run.workflow:
        return False
    line = replace(run, is_tag=True).branch_key
    is_alike = mask_numbers(error.branch) == mask_numbers(run.branch)
    return is_alike or any(key.startswith(line) for key in error.red)


def move_to_line(
    errors: Mapping[str, CiError], run: Run, others: Iterable[Run], tags: Tags
) -> Steps[dict[str, CiError]]:
    """Earlier releases took each tag that `ci.branches` listed for a branch. Returns such errors of this tag's line."""
    moved: dict[str, CiError] = {}
    for group, error in errors.items():
        if not error.red or not has_failed_on_line(error, run):
            continue
        last = replace(run, branch=error.branch, event="push", is_tag=False)
        lines = {key[:-JOB_CHARS] for key in error.red}
        for each in (last, *others):
            old = replace(each, is_tag=False).branch_key
            if (
                old in lines
                and _line_of(each) == _line_of(run)
                and (yield from tags.identify(each)).is_tag
            ):
                moved[group] = _rename_line(moved.get(group, error), old, run.branch_key)
    return moved


def _rename_line(error: CiError, old: str, new: str) -> CiError:
    def rename(key: str) -> str:
        return new + key[-JOB_CHARS:] if key[:-JOB_CHARS] == old else key

    return replace(
        error,
        red={rename(key): error.red[key] for key in sorted(error.red, key=error.red.__getitem__)},
        occurrences=tuple(
            each._replace(jobs=tuple(map(rename, each.jobs))) for each in error.occurrences
        ),
    )


def _line_of(run: Run) -> tuple[str, str]:
    return run.path, mask_numbers(run.branch)
