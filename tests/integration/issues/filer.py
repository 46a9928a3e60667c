"""The real jobs of a filer, with the stand-in."""

from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import Page, PageKey, write_body
from aggregator.knowledge.totals import Knowledge
from node.clock import SystemClock
from node.context import Context
from node.github.access import GitHubAccess
from node.tasks.changes import ChangeService
from node.tasks.comments import CommentService
from node.tasks.issues import IssueService, OtherNodes
from tests.integration.github_world import SHOP
from tests.integration.simulated_github import TOKEN, filing_to
from tests.unit.factories import ALICE, name, tally


class Clock(SystemClock):
    ahead = 0.0

    def now(self):
        return super().now() + self.ahead


class Filer:
    sample = reason = None

    def __init__(self, world, store, state):
        self.world, self.store, self.state, self.clock = world, store, state, Clock()
        self.known = Knowledge(Ledger(), History(), state.shared)
        self.start()

    def start(self, repository=SHOP):
        self.settings = filing_to(repository)
        context = Context(self.settings, self.store, self.clock, "alice")
        access = GitHubAccess(self.settings, self.clock)
        access.token, access.github = TOKEN, self.world.github()
        others = OtherNodes(lambda _: self.reason, self.read_sample)
        self.issues = IssueService(context, self.known, self.state, others, access, b"k" * 32)
        self.changes = ChangeService(context, self.known, self.issues)
        self.comments = CommentService(context, self.state.shared, self.issues)

    async def read_sample(self, _ids):
        return self.sample

    async def file(self, number):
        now = self.clock.now()
        tallies, window = [tally(number, 5, first=now, last=now)], int(now // 900) * 900
        self.known.ledger.put(Page(PageKey(ALICE, window, number), 1, write_body(tallies)), tallies)
        return [each.reason for each in (await self.issues.bundle()).outcomes]

    async def say(self, text, number=1, login="trent", **more):
        await self.world.person("comment", number=number, login=login, body=text, **more)
        await self.comments.poll()

    async def issue(self, number=1):
        return (await self.world.issues())[number - 1]

    async def answers(self, number=1):
        comments = (await self.issue(number))["comment_list"]
        return [each["body"] for each in comments if each["body"].startswith("<!--")]

    @property
    def mute(self):
        return self.state.shared.value("mute", name(1))
