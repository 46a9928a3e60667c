"""A filer with the real jobs for issues, comments and pull requests, on the stand-in. Its sandbox is scripted."""

import shutil
from contextlib import asynccontextmanager

from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import Page, PageKey, write_body
from aggregator.knowledge.totals import Knowledge
from aggregator.pulls.fix import Change, Checked
from aggregator.pulls.proposing.restraint import records
from aggregator.records.record import ErrorRecord
from node import sandbox
from node.clock import SystemClock
from node.config import load
from node.config.live import LiveSettings
from node.context import Context
from node.github.access import GitHubAccess
from node.pulls.tasks.service import PullService, Workshop
from node.store import open_store
from node.store.state import open_state
from node.tasks.comments import CommentService
from node.tasks.issues import IssueService, OtherNodes
from tests.integration.github_world import SHOP, github_world
from tests.integration.simulated_github import TOKEN
from tests.unit.factories import ALICE, name, tally

KEY = "the-key-of-the-operator"


class Clock(SystemClock):
    ahead = 0.0

    def now(self):
        return super().now() + self.ahead

    def elapsed(self):
        return super().elapsed() + self.ahead


class Mender:
    sample = ErrorRecord(type="ZeroDivisionError", message="division by zero")
    fix = None  # of a fixer
    failing = ()  # fixers whose change fails its check
    filing_variables = watches_ci = "false"
    path = ""  # that every fix changes; empty: each changes another one

    def __init__(self, world, store, state, folder):
        self.world, self.store, self.state, self.folder = world, store, state, folder
        self.known, self.clock = Knowledge(Ledger(), History(), state.shared), Clock()
        self.checked, self.variables, self.news, self.examined = [], [], [], []
        self.networks = []
        self.start()
        state.on_commit(lambda *changes: self.pulls.on_commit(*changes))

    def start(self, token=None, key=KEY, **pulls):
        """Start again, with these settings of the section `pulls`."""
        pulls = {"repositories": SHOP, "model": "openai/gpt-5", "check": "make,test", **pulls}
        variables = {f"AGGREGATOR_PULLS_{each.upper()}": str(value) for each, value in pulls.items()}
        variables |= {"AGGREGATOR_FILING_ISSUES": "true", "AGGREGATOR_GITHUB_REPOSITORY": SHOP}
        variables |= {"HOME": "/nonexistent", "OPENAI_API_KEY": key}
        variables["AGGREGATOR_FILING_VARIABLES"] = self.filing_variables
        variables["AGGREGATOR_CI_ENABLED"] = self.watches_ci
        settings = LiveSettings(load(None, variables), variables)
        context = Context(settings, self.store, self.clock, "alice")
        access = GitHubAccess(settings, self.clock)
        access.token, access.github = TOKEN, self.world.github(token)
        others = OtherNodes(read_sample=self.read_sample)
        self.issues = IssueService(context, self.known, self.state, others, access, b"k" * 32)
        self.comments = CommentService(context, self.state.shared, self.issues)
        workshop = Workshop(sandbox.read_checkout, self.find_fix, self.check, sandbox.SandboxError)
        self.pulls = PullService(
            context, self.known, self.issues, self.folder, workshop, self.news.append
        )
        self.issues.on_outcomes(self.pulls.on_outcomes)

    def change_filer(self, **pulls):
        """Start again without the changes that this machine has stored."""
        shutil.rmtree(self.folder / "changes", ignore_errors=True)
        self.start(**pulls)

    async def read_sample(self, _ids):
        return self.sample

    def find_fix(self, record, _checkout):
        self.examined.append(record)
        return self.fix

    async def check(self, fix, _archive, variables, _extra, network):
        self.checked.append(fix)
        self.networks.append(network)
        self.variables.append(variables)
        change = Change(self.path or f"fix{len(self.checked)}.py", b"pass\n")
        return Checked(True, fix.fixer not in self.failing, (change,), "output of the check")

    async def work(self, *errors):
        for number in errors:
            tallies, window = [tally(number, 5)], int(self.clock.now() // 900) * 900
            self.known.ledger.put(Page(PageKey(ALICE, window, number), 1, write_body(tallies)), tallies)
        await self.comments.poll()
        await self.issues.bundle()
        await self.pulls.work()

    async def act(self, action, number=1, login="writer", permission="push", **more):
        await self.world.person(action, number=number, login=login, permission=permission, **more)
        await self.work()

    def record(self, group=1):
        return records(self.state.shared, SHOP).get(name(group) if isinstance(group, int) else group)

    async def answers(self, number=1):
        comments = (await self.world.issues())[number - 1]["comment_list"]
        return [each["body"] for each in comments if each["body"].startswith("<!--")]

    async def drafts(self):
        return [each for each in await self.world.issues() if each["draft"]]

    async def set_repository(self, **changes):
        await self.world.control("PATCH", f"/repositories/{SHOP}", **changes)

    async def open_pull(self, login, **more):
        branch = f"work-{len(await self.world.issues())}"
        commit = await self.world.control("POST", "/commits", branch=branch, files={branch: "x"})
        return (await self.world.person("open_pull", login=login, head=branch, **more))[
            "number"
        ], commit["sha"]


@asynccontextmanager
async def mending(folder, kind=Mender):
    async with github_world() as world, open_store(folder) as store:
        yield kind(world, store, await open_state(store, "alice", SystemClock()), folder)
