"""A filer whose scripted agent revises its draft, and the people who talk to it."""

import base64
import os
import subprocess

from aggregator.pulls.calls import branch_of
from aggregator.pulls.fix import Change, Checked
from node import sandbox
from tests.integration.github_world import SHOP
from tests.integration.mender import Mender
from tests.unit.factories import name

ISSUE, DRAFT, BRANCH = 1, 2, branch_of(name(1))
SECRET = "ghp_" + "a1B2" * 9
LOG = f"""\
##[group]Run pytest
pytest
##[endgroup]
FAILED tests/test_cart.py::test_total - AssertionError: total is 7 for {SECRET}
##[error]Process completed with exit code 1.
"""


class Talker(Mender):
    """Its agent starts from the earlier change, and writes the number of its run into `cart.py`."""

    writes = None  # other files to write; None takes one back
    meanwhile = None  # happens during the next run

    async def check(self, fix, archive, *_):
        self.checked.append(fix)
        self.files = sandbox.read_checkout(archive).files
        meanwhile, self.meanwhile = self.meanwhile, None
        if meanwhile:
            await meanwhile()
        run, changes = len(self.checked), {each.path: each for each in fix.changes}
        for path, text in (
            {"cart.py": f"run = {run}\n"} if self.writes is None else self.writes
        ).items():
            changes[path] = text and Change(path, text.encode())
        made = tuple(filter(None, changes.values()))
        return Checked(
            True, fix.fixer not in self.failing, made, "1 failed", explanation=f"Diagnosis {run}"
        )

    @property
    def task(self):
        return self.checked[-1].task

    async def api(self, method, path, login="writer", permission="push", **body):
        token = await self.world.token(login=login, permission=permission)
        url, headers = (
            f"{self.world.standin.url}/repos/{SHOP}/{path}",
            {"Authorization": f"token {token}"},
        )
        answer = await self.world.http.request(method, url, json=body or None, headers=headers)
        assert answer.is_success or (method, answer.status_code) == ("GET", 404), answer.text
        return answer.json() if answer.content else None

    async def say(self, body, number=DRAFT, **who):
        return await self.api("POST", f"issues/{number}/comments", body=body, **who)

    async def ask(self, body, number=DRAFT):
        """Returns the last answer."""
        await self.say(body, number)
        await self.work()
        return (await self.answers(number))[-1]

    async def review(self, body, event="REQUEST_CHANGES", **more):
        return await self.api("POST", f"pulls/{DRAFT}/reviews", body=body, event=event, **more)

    async def push(self, files, branch=BRANCH):
        return (await self.world.control("POST", "/commits", branch=branch, files=files))["sha"]

    async def read(self, path, branch=BRANCH):
        content = (await self.api("GET", f"contents/{path}?ref={branch}")).get("content")
        return content and base64.b64decode(content).decode(errors="replace")

    def rebase(self):
        """A person clones the draft, and rebases it on main. Returns the folder."""
        clone, variables = self.folder / "clone", {"PATH": os.environ["PATH"]}
        origin = self.world.standin.world.repositories[SHOP].git.path
        git = ["git", "-c", "user.name=writer", "-c", "user.email=writer@localhost"]
        subprocess.run([*git, "clone", "-qb", BRANCH, origin, clone], env=variables, check=True)
        subprocess.run([*git, "-C", clone, "rebase", "-q", "origin/main"], env=variables, check=True)
        return clone

    async def fail_checks(self):
        jobs = [{"name": "unit", "conclusion": "failure", "log": LOG}]
        await self.world.control(
            "POST", "/runs", sha=self.record().head, conclusion="failure", jobs=jobs
        )

    async def open_pulls(self):
        return [(each["number"], each["head"]["ref"]) for each in await self.api("GET", "pulls")]

    async def count(self, words, number=DRAFT):
        return sum(words in each for each in await self.answers(number))
