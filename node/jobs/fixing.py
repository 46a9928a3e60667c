"""Find the fix of one error in the files of a repository, and check it. Nothing here talks to GitHub."""

from collections.abc import Awaitable, Callable, Mapping
from functools import cache
from importlib import resources
from pathlib import Path
from typing import NamedTuple

import msgspec
import trio

from aggregator.ci.facts import read_facts
from aggregator.pulls import restraint
from aggregator.pulls.calls import Head
from aggregator.pulls.classify import Model, classify, text_of
from aggregator.pulls.failed_job import why_no_agent, why_no_fix
from aggregator.pulls.fix import Checked, Checkout, Command, Fix, NoFix, OldFile
from aggregator.pulls.fixers import choose_history
from aggregator.pulls.fixers.engine import engine_fix
from aggregator.pulls.propose import NO_FIXER, UNFIT
from aggregator.records.record import ErrorRecord
from node.config.schema import Pulls

ReadHistory = Callable[[str], Awaitable[tuple[OldFile, ...]]]  # the earlier texts of a path


class Workshop(NamedTuple):
    """The fixers and the sandbox."""

    read_checkout: Callable[[Path], Checkout]
    find_fix: Callable[[ErrorRecord, Checkout], Fix | None]  # raises `NoFix`
    # raises `trouble`
    check: Callable[[Fix, Path, Mapping[str, str], tuple[Command, ...], bool], Awaitable[Checked]]
    trouble: type[Exception]


class Files(NamedTuple):
    """The files of the default branch."""

    head: Head
    checkout: Checkout
    read_history: ReadHistory
    histories: dict[str, tuple[OldFile, ...]]  # that were read, by path

    async def add_history(self, sample: ErrorRecord) -> Checkout:
        """The checkout with the history that a fixer needs for this error."""
        paths = await trio.to_thread.run_sync(choose_history, sample, self.checkout)
        for path in paths:
            if path not in self.histories:
                self.histories[path] = await self.read_history(path)
        return self.checkout._replace(
            history=tuple(old for path in paths for old in self.histories[path])
        )


@cache
def load_model() -> Model:
    """The model that classifies the causes of errors."""
    data = resources.files("aggregator.pulls").joinpath("model.json").read_bytes()
    return msgspec.json.decode(data, type=Model)


class Fixing(NamedTuple):
    """The work on one repository, whose files are in `archive`."""

    workshop: Workshop
    config: Pulls
    environment: Mapping[str, str]
    repository: str
    archive: Path

    @property
    def extra(self) -> tuple[Command, ...]:
        """The operator's commands, which must pass with every fix."""
        return (self.config.check,) if self.config.check else ()

    async def read_files(self, head: Head, read_history: ReadHistory) -> Files:
        """Raises the workshop's `trouble`."""
        checkout = await trio.to_thread.run_sync(self.workshop.read_checkout, self.archive)
        return Files(head, checkout._replace(optional_jobs=self.config.optional_jobs), read_history, {})

    async def find(self, sample: ErrorRecord, files: Files) -> tuple[Fix | None, str]:
        """A fix, or why there is none."""
        job = read_facts(sample)
        if job and (why := why_no_fix(job, files.head.branch)):
            return None, why
        checkout = await files.add_history(sample)
        try:
            if fix := await trio.to_thread.run_sync(self.workshop.find_fix, sample, checkout):
                return fix, ""
        except NoFix as refusal:
            fix, why = await trio.to_thread.run_sync(self.plan_agent, sample)
            return fix, f"{UNFIT}{refusal}" if why == NO_FIXER else why and f"{why}; {refusal}"
        return await trio.to_thread.run_sync(self.plan_agent, sample)

    def plan_agent(self, sample: ErrorRecord) -> tuple[Fix | None, str]:
        """The fix that a coding agent would make, or why it gets no turn."""
        job, cause = read_facts(sample), classify(text_of(sample), load_model())
        if why := why_no_agent(job) if job else restraint.why_manual(cause):
            return None, why
        if self.config.engine and self.config.check:
            return engine_fix(self.config.engine, self.config.check, sample), ""
        return None, NO_FIXER

    async def check(self, fix: Fix) -> Checked:
        """Check a fix in the sandbox. Raises the workshop's `trouble`."""
        config, environment = self.config, self.environment
        variables = {name: environment[name] for name in config.environment if name in environment}
        return await self.workshop.check(fix, self.archive, variables, self.extra, config.network)
