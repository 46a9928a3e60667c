"""Find the fix of one error in the files of a repository, and check it. Nothing here talks to GitHub."""

import os
import re
import sys
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import trio
from msgspec.structs import replace

from aggregator.base.commands import Command
from aggregator.ci.logs.facts import read_facts
from aggregator.ci.logs.own_commands import OWN
from aggregator.ci.logs.patterns import Pattern
from aggregator.github.calls import Call, Head, Issue, OldFile
from aggregator.output.categories import CATEGORIES
from aggregator.pulls.causes.classify import Cause, classify, text_of
from aggregator.pulls.causes.own import describe_category
from aggregator.pulls.checks.suggest import (
    Suggestion,
    describe_fallback,
    find_other_pythons,
    suggest,
    why_unsafe,
)
from aggregator.pulls.comments.requests import read_errors
from aggregator.pulls.failed_job import FIX_IS_OFF, why_no_agent, why_no_fix
from aggregator.pulls.fix import Checked, Checkout, Fix, NoFix, script
from aggregator.pulls.fixers import choose_history, find_importers
from aggregator.pulls.fixers.engine import ENGINE, Evidence, engine_fix
from aggregator.pulls.proposing import restraint
from aggregator.pulls.proposing.propose import NO_FIXER, UNFIT, why_wrong
from aggregator.records.record import ErrorRecord
from node.config import SetupError
from node.config.read_only import resolve_directories
from node.config.schema import Pulls
from node.pulls.agent.access import plan_access
from node.pulls.agent.models import find_models
from node.pulls.agent.setup import agent_command, agent_toolbox
from node.pulls.classifier import load_model
from node.sandbox import Network
from node.sandbox.hidden_programs import explain_hidden

ReadHistory = Callable[[str], Awaitable[tuple[OldFile, ...]]]  # the earlier texts of a path
ReadDate = Callable[[str], Awaitable[float]]  # Unix seconds of the last commit of a path
Perform = Callable[[Call[Any]], Awaitable[Any]]

NO_CHECK = "the coding agent needs the command that runs the tests; set pulls.check"


class Workshop(NamedTuple):
    """The fixers and the sandbox."""

    read_checkout: Callable[[Path], Checkout]
    find_fix: Callable[[ErrorRecord, Checkout], Fix | None]  # raises `NoFix`
    # raises `trouble`
    check: Callable[
        [Fix, Path, Mapping[str, str], tuple[Command, ...], Network | None], Awaitable[Checked]
    ]
    trouble: type[Exception]
    find_category: Callable[[ErrorRecord], Pattern | None] = lambda _: None  # the team's own


class Files(NamedTuple):
    """The files of the branch that a fix changes."""

    head: Head
    checkout: Checkout
    read_history: ReadHistory
    histories: dict[str, tuple[OldFile, ...]]  # that were read, by path
    read_date: ReadDate | None = None
    perform: Perform | None = None  # It reads commits for the agent's task, where no node does that.

    def suggest(self, sample: ErrorRecord | None) -> Suggestion:
        """It parses all workflows: call it in a thread."""
        return suggest(self.checkout.files, sample, f"3.{sys.version_info.minor}")

    async def add_history(self, sample: ErrorRecord) -> Checkout:
        """The checkout with the history that a fixer needs for this error."""
        paths = await trio.to_thread.run_sync(choose_history, sample, self.checkout)
        for path in paths:
            if path not in self.histories:
                self.histories[path] = await self.read_history(path)
        importers = await trio.to_thread.run_sync(find_importers, sample, self.checkout)
        return self.checkout._replace(
            changed_at={path: await self.read_date(path) for path in importers if self.read_date},
            history=tuple(old for path in paths for old in self.histories[path]),
        )


class Fixing(NamedTuple):
    """The work on one repository, whose files are in `archive`."""

    workshop: Workshop
    config: Pulls
    environment: Mapping[str, str]
    repository: str
    archive: Path
    directory: Path | None = None  # of the node's state, which may have a trained classifier
    with_variables: bool = False  # the setting `filing.variables`
    private: tuple[Path, ...] = ()  # `pulls.read_only` may not list these paths of the node.

    @property
    def extra(self) -> tuple[Command, ...]:
        """The operator's commands, which must pass with every fix."""
        check = self.config.check_of(self.repository)
        return (check,) if check else ()

    @property
    def uses_model(self) -> bool:
        return bool(self.config.model) and not self.config.engine

    @property
    def cost(self) -> float:
        """The dollars that a run of the agent may cost; 0 for the operator's own engine."""
        return self.config.cost_per_attempt if self.uses_model else 0.0

    def require_agent(self) -> None:
        """Raises `SetupError` if a run of the agent would surely fail."""
        if not self.config.network:
            raise SetupError("the coding agent needs the network, and pulls.network is false")
        self._resolve_read_only()
        if self.uses_model:
            find_models(self.config, self.environment)

    async def read_files(
        self, head: Head, read_history: ReadHistory, read_date: ReadDate | None = None
    ) -> Files:
        """Raises the workshop's `trouble`."""
        checkout = await trio.to_thread.run_sync(self.workshop.read_checkout, self.archive)
        return Files(
            head, checkout._replace(optional_jobs=self.config.optional_jobs), read_history, {}, read_date
        )

    async def find(
        self, sample: ErrorRecord, files: Files, issue: Issue | None = None
    ) -> tuple[Fix | None, str]:
        """A fix, or why there is none. `issue`: a person has asked for the fix there."""
        job = read_facts(sample)
        # A request has chosen the branch already, and the sample may come from any branch with this error.
        if job and (why := why_no_fix(job, job.branch if issue else files.head.branch)):
            return None, why
        own = await trio.to_thread.run_sync(self.workshop.find_category, sample)
        if own and not own.fix:
            return None, FIX_IS_OFF
        checkout = await files.add_history(sample)
        try:
            if fix := await trio.to_thread.run_sync(self.workshop.find_fix, sample, checkout):
                fix = _add_category(fix, own)
                return await trio.to_thread.run_sync(self._add_pythons, fix, sample, files), ""
        except NoFix as refusal:
            fix, why = await trio.to_thread.run_sync(self.plan_agent, Evidence(sample, issue), files)
            return fix, f"{UNFIT}{refusal}" if why == NO_FIXER else why and f"{why}; {refusal}"
        return await trio.to_thread.run_sync(self.plan_agent, Evidence(sample, issue), files)

    def _add_pythons(self, fix: Fix, sample: ErrorRecord, files: Files) -> Fix:
        """A team's own commands need the project's Python, whatever the fix is about."""
        if not fix.pythons and (self.extra or fix.fixer.startswith(OWN)):
            fix = replace(fix, pythons=files.suggest(sample).pythons)
        return replace(fix, other_pythons=find_other_pythons(files.checkout.files, sample, fix.pythons))

    def plan_agent(self, evidence: Evidence, files: Files) -> tuple[Fix | None, str]:
        """The fix that a coding agent would make, or why it gets no turn. A request overrules the classifier."""
        config = self.config
        own = self.workshop.find_category(evidence.record) if evidence.record else None
        if evidence.record and not evidence.issue and (why := self._why_manual(evidence.record, own)):
            return None, why
        if not config.engine and not config.model:
            return None, NO_FIXER
        suggestion = files.suggest(evidence.record)
        checks = self.extra or tuple(script("", each) for each in suggestion.scripts)
        if not checks:
            return None, why_unsafe(files.checkout.files, self.repository) or NO_CHECK
        evidence = evidence._replace(with_values=self.with_variables)
        quoted = read_errors(evidence.issue) if evidence.issue and not evidence.record else ()
        fix = engine_fix(
            config.engine or agent_command(config.cost_per_attempt),
            checks[0],
            evidence,
            quoted,
            files.checkout.files,
        )
        fix = _add_category(fix, own)
        if len(checks) > 1:
            note = describe_fallback(suggestion.scripts[0], files.checkout.files, evidence.record)
            fix = replace(fix, fallback_note=note)
        others = find_other_pythons(files.checkout.files, evidence.record, suggestion.pythons)
        return replace(
            fix, other_checks=checks[1:], pythons=suggestion.pythons, other_pythons=others
        ), ""

    def plan_second_fix(
        self, evidence: Evidence, files: Files, fix: Fix, checked: Checked
    ) -> Fix | None:
        """The agent's turn, if the change of a fixer has failed its check."""
        if fix.fixer == ENGINE or not checked.failed_before or not why_wrong(checked):
            return None
        failed = {"change": fix.title, "output": checked.output}
        return self.plan_agent(evidence._replace(failed_fix=failed), files)[0]

    def _why_manual(self, sample: ErrorRecord, own: Pattern | None) -> str:
        if job := read_facts(sample):
            return why_no_agent(job, "\n".join(sample.logs))
        if own and own.category in CATEGORIES:
            return restraint.why_manual(Cause(own.category, own.confidence), self.config.min_confidence)
        if own:
            return restraint.why_unsure(own.confidence, self.config.min_confidence)
        cause = classify(text_of(sample), load_model(self.directory))
        return restraint.why_manual(cause, self.config.min_confidence)

    async def check(self, fix: Fix) -> Checked:
        """Check a fix in the sandbox. Raises the workshop's `trouble`, and `SetupError`."""
        config, environment = self.config, self.environment
        models = find_models(config, environment) if fix.fixer == ENGINE and self.uses_model else []
        variables, network = plan_access(config, environment, models)
        if models:
            fix = replace(fix, toolbox=agent_toolbox(environment))
        fix = replace(fix, read_only=await trio.to_thread.run_sync(self._resolve_read_only))
        if fix.fixer == ENGINE and _names_own_environment(self.extra, fix.read_only):
            fix = replace(fix, pythons=(), other_pythons=())
        checked = await self.workshop.check(fix, self.archive, variables, self.extra, network)
        return await trio.to_thread.run_sync(self._explain_hidden, fix, checked)

    def _resolve_read_only(self) -> dict[str, str]:
        return resolve_directories(self.config.read_only, self.environment, self.private)

    def _explain_hidden(self, fix: Fix, checked: Checked) -> Checked:
        """Replace a shell's "not found" if the program exists outside of the sandbox."""
        explain = partial(
            explain_hidden,
            commands=(*self.extra, self.config.engine),
            read_only=fix.read_only,
            path=self.environment.get("PATH", os.defpath),
        )
        if checked.cannot_run:
            return replace(checked, cannot_run=explain(checked.output_before) or checked.cannot_run)
        if checked.gave_up and self.config.engine:
            return replace(checked, gave_up=explain(checked.gave_up) or checked.gave_up)
        has_failed = fix.fixer != ENGINE and checked.failed_before and not checked.passed_after
        return replace(checked, cannot_run=explain(checked.output)) if has_failed else checked


def _names_own_environment(check: Iterable[Command], read_only: Iterable[str]) -> bool:
    """A check such as `conda run -p /opt/envs/shop pytest` has chosen its Python, whichever one the project pins.

    A directory in a variable, as in `WEIGHTS=/data/weights pytest`, is an environment only if its `bin` is meant.
    """
    text = " ".join(word for command in check for word in command)
    return any(re.search(rf"(?<!=){each}|{each}\S*/bin\b", text) for each in map(re.escape, read_only))


def _add_category(fix: Fix, own: Pattern | None) -> Fix:
    """The pull request shows the team's category and advice, and an agent reads them."""
    if own is None:
        return fix
    note = describe_category(own)
    task = fix.task and f"{fix.task}\nThe maintainers know this kind of error. {note}\n"
    return replace(fix, reason=f"{fix.reason} {note}", task=task)
