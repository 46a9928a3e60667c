"""A job lacks a tool or a package, and once had a step that installed it: restore that step as it was written.

The history of a workflow ends where its file was renamed, so a step that was removed before then is not found.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from aggregator.base.text import brief, plural
from aggregator.ci.logs.facts import JobFacts
from aggregator.ci.workflows import Unsuitable, as_map, is_workflow
from aggregator.pulls.files.workflow_file import WorkflowFile
from aggregator.pulls.fix import Checkout, Fix
from aggregator.pulls.fixers.ci.install_steps import (
    Proof,
    Step,
    is_installation,
    judge_step,
    list_commands,
    list_words,
)
from aggregator.pulls.fixers.ci.runner_needs import find_missing, list_foreign_managers, list_providers

_REFERENCE = re.compile(r"(?<![\w./-])(steps|matrix|needs)\.([\w-]+)")
_REQUIREMENTS = re.compile(r" -r ([\w./-]{1,200}\.txt)")
_SYSTEM = re.compile(r"(?i)(!= ?'|!\w{1,10}\([\w.]{1,30}, ?')?(ubuntu|linux|macos|windows)")
_SYSTEMS = {"apt": "linux", "apt-get": "linux", "choco": "windows", "winget": "windows"}
_COMMON = list_words(
    "sudo apt apt-get update pip pipx npm python install upgrade requirements txt e g m r u y"
)


class _Version(NamedTuple):
    """The failed job at one commit."""

    commit: str
    file: WorkflowFile
    key: str

    @property
    def steps(self) -> list[Step]:
        return self.file.list_steps(self.key)

    def judge(self, index: int, facts: JobFacts, files: Mapping[str, str]) -> Proof:
        names, foreign = list_providers(find_missing(facts)), list_foreign_managers(facts)
        defaults = self.file.jobs[self.key].get("defaults") or self.file.data.get("defaults")
        return judge_step(as_map(as_map(defaults).get("run")) | self.steps[index], names, files, foreign)


def restore_step(facts: JobFacts, checkout: Checkout) -> Fix | None:
    """The newest form of the removed step, with the removed steps that it needs."""
    missing, files = find_missing(facts), checkout.files
    names = list_providers(missing)
    if not missing or not checkout.history or _has_left_a_list(names, checkout):
        return None
    try:
        file = WorkflowFile(files.get(facts.workflow, ""))
        today = _Version("", file, file.find_job(facts.job))
        failed = file.find_step(today.key, facts.step, facts.command)
        system = _name_system(str(file.jobs[today.key].get("runs-on"))) or _name_system(facts.job)
        if any(
            today.judge(at, facts, files) is Proof.NAMED and _runs_on(today.steps[at], system)
            for at in range(failed + 1)
        ):
            return None  # so the cause is another one, such as the search path
        for old in _follow_job(today, facts.workflow, checkout):
            places = _place_removed(old.steps, today.steps, failed)
            proofs = {at: old.judge(at, facts, files) for at in places}
            if best := max((proofs[at] for at in places if _runs_on(old.steps[at], system)), default=0):
                chosen = _add_needed({at for at in places if proofs[at] == best}, old, places, names)
                return _make_fix(facts, checkout, today, old, {at: places[at] for at in sorted(chosen)})
    except Unsuitable:
        return None
    return None


def _has_left_a_list(names: set[str], checkout: Checkout) -> bool:
    """Whether a list of dependencies has lost the package. Then it belongs there."""
    return any(
        names & list_words(text) and not names & list_words(checkout.files.get(path, ""))
        for _, path, text in checkout.history
        if not is_workflow(path)
    )


def _make_fix(
    facts: JobFacts, checkout: Checkout, today: _Version, old: _Version, places: dict[int, int]
) -> Fix:
    file = today.file
    for shift, (at, place) in enumerate(places.items()):
        step, now = old.steps[at], today._replace(file=file)
        lost = _list_undefined(step, now, place + shift) - _list_undefined(step, old, at)
        if lost or _lacks_requirements(step, now, checkout.files):
            raise Unsuitable
        file = WorkflowFile(file.copy_step(today.key, place + shift, old.file, old.key, at))
    first = old.steps[min(places)]
    name = brief(
        str(first.get("name") or first.get("uses") or first.get("run")).strip().partition("\n")[0]
    )
    steps = f'the step "{name.partition("@")[0]}"' if len(places) == 1 else plural(len(places), "step")
    return Fix(
        fixer="workflow-install",
        title=f"Restore {steps} in the job {today.key}",
        reason=f"The job `{today.key}` needs `{find_missing(facts)}`. It still installed that at commit "
        f"{old.commit[:7]}, so this restores {steps} from there.",
        changes=(checkout.change(facts.workflow, file.text),),
        check=(),
    )


def _list_undefined(step: Step, version: _Version, place: int) -> set[tuple[str, str]]:
    """The outputs and matrix values that the step would read in vain at this place."""
    job = version.file.jobs[version.key]
    ids = [each.get("id") for each in version.steps[:place]]
    known = {"steps": repr(ids), "needs": repr(job.get("needs")), "matrix": repr(job.get("strategy"))}
    return {
        (kind, name)
        for kind, name in _REFERENCE.findall(str(step))
        if repr(name) not in known[kind] and "fromjson" not in known[kind].lower()
    }


def _lacks_requirements(step: Step, job: _Version, files: Mapping[str, str]) -> bool:
    """Whether the step reads a list that the repository lacks, and that no command may have written."""
    script = str(step.get("run"))
    return any(
        f"{script} {job.steps}".count(name) == 1
        and not any(path.endswith(name.lstrip("./")) for path in files)
        for name in _REQUIREMENTS.findall(script)
    )


def _add_needed(
    chosen: set[int], old: _Version, removed: Mapping[int, int], names: set[str]
) -> set[int]:
    """Add the removed steps that set up a tool or an output for the chosen ones, or install with the missing tool."""
    commands = {at: list_commands(old.steps[at].get("run")) for at in removed}
    chosen |= {
        at for at in removed for each in commands[at] if each[0] in names and is_installation(each)
    }
    tools, ids = set[str](), set[str]()
    for at in sorted(removed, reverse=True):
        step = old.steps[at]
        if at in chosen or str(step.get("id")) in ids or judge_step(step, tools, {}):
            chosen.add(at)
            tools.update(*(list_providers(each[0]) for each in commands[at]))
            ids.update(name for kind, name in _REFERENCE.findall(str(step)) if kind == "steps")
    return chosen


def _name_system(text: str) -> str:
    """Empty: the text names none, or several."""
    found = {name.lower().replace("ubuntu", "linux") for _, name in _SYSTEM.findall(text)}
    return found.pop() if len(found) == 1 else ""


def _runs_on(step: Step, system: str) -> bool:
    """False if the step is meant for another operating system."""
    named = _SYSTEM.findall(str(step.get("if")))
    refused = {_name_system(name) for negation, name in named if negation}
    wanted = {_name_system(name) for negation, name in named if not negation}
    installers = (each[0] for each in list_commands(step.get("run")) if is_installation(each))
    wanted = wanted or {_SYSTEMS.get(each, system) for each in installers} or {system}
    return not system or system in wanted - refused


# Which job and which steps are the same in two versions


def _follow_job(job: _Version, workflow: str, checkout: Checkout) -> Iterator[_Version]:
    """The earlier versions of a job, the newest first, also under earlier keys."""
    for commit, path, text in checkout.history:
        try:
            file = WorkflowFile(text if path == workflow else "")
        except Unsuitable:
            continue
        if key := job.key if job.key in file.jobs else _find_former_key(job, file):
            job = _Version(commit, file, key)
            yield job


def _find_former_key(job: _Version, file: WorkflowFile) -> str:
    """The job that is gone and did the same work. Most jobs share their actions, so those prove nothing."""

    def rate(key: str) -> tuple[bool, bool, int]:
        old, new = file.jobs[key], job.file.jobs[job.key]
        same = [job.steps[at] for at in _match_steps(file.list_steps(key), job.steps).values()]
        work = sum(not all(map(is_installation, list_commands(each.get("run")))) for each in same)
        is_named = old.get("name", key) == new.get("name", job.key)
        return is_named, work > 0 and old.get("runs-on") == new.get("runs-on"), work

    rates = {key: rate(key) for key in file.jobs if key not in job.file.jobs}
    best = [key for key in rates if any(rates[key]) and rates[key] == max(rates.values())]
    return best[0] if len(best) == 1 else ""


def _place_removed(old: list[Step], new: list[Step], failed: int) -> dict[int, int]:
    """For each removed step that ran before the failed one, the index of the step that should follow it."""
    kept = _match_steps(old, new)
    end = min((at for at in kept if kept[at] >= failed), key=kept.__getitem__, default=len(old))
    places = dict[int, int]()
    for at in range(end):
        if at not in kept:
            last = max((kept[each] for each in kept if each < at and kept[each] < failed), default=-1)
            places[at] = min([failed, *(kept[each] for each in kept if each > at and kept[each] > last)])
    return places


def _match_steps(old: list[Step], new: list[Step]) -> dict[int, int]:
    """The new index of each old step that still exists, perhaps edited."""
    marks: tuple[Callable[[Step], set[str]], ...] = (
        lambda step: {str(step)},
        *(
            lambda step, key=key: {str(step[key])} if key in step else set()
            for key in ("id", "name", "run")
        ),
        lambda step: {str(step.get("uses", "")).partition("@")[0]} - {""},
        _list_packages,
    )
    kept = dict[int, int]()
    for mark in marks:
        free = {index: mark(step) for index, step in enumerate(new) if index not in kept.values()}
        for at, own in enumerate(map(mark, old)):
            index = next((each for each in free if 2 * len(own & free[each]) >= len(own) > 0), None)
            if at not in kept and index is not None:
                kept[at] = index
                del free[index]
    return kept


def _list_packages(step: Step) -> set[str]:
    commands = filter(is_installation, list_commands(step.get("run")))
    words = list_words(" ".join(word for each in commands for word in each[1:]))
    return {word for word in words - _COMMON if not word.isdecimal()}
