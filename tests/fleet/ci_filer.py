"""A watch that polls the stand-in with the real client."""

import os
from functools import partial
from pathlib import Path

import trio

from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.logs.record import failed_job_of
from aggregator.ci.runs import Scope
from aggregator.ci.watching.watch import Watch
from aggregator.state import SharedState
from node.ci.cli.run import perform
from node.clock import SystemClock
from node.config import load
from node.config.live import LiveSettings
from node.github.access import GitHubAccess
from node.tasks.perform import drive


class Filer:
    def __init__(self, shop, shared=None, token="", **scope):
        variables = {
            "GITHUB_TOKEN": token or shop.hub.token,
            "AGGREGATOR_GITHUB_API_URL": shop.hub.url,
            "AGGREGATOR_GITHUB_WRITE_INTERVAL": "1ms",
        }
        access = GitHubAccess(LiveSettings(load(Path(os.devnull), variables), variables), SystemClock())
        trio.run(access.find_token)
        self.github, self.shared, self.scope = access.github, shared or SharedState(), Scope(**scope)
        self.watch = Watch(shop.name, self.shared, lambda since: Analyzer(since=since))
        self.first = self.poll()

    def poll(self):
        """The failed jobs that it finds."""
        try:
            trio.run(drive, self.watch.poll(self.scope), partial(perform, self.github, {}))
        finally:
            self.github.client.close()
        self.changes = list(self.watch.changes())
        for change in self.changes:
            self.shared.put_decision(self.shared.decide(*change, "filer"))
        found, self.watch.found = self.watch.found, []
        return found

    def phases(self):
        return [each.phase for each in self.watch.tracker.errors.values()]


def jobs_of(found):
    return [failed_job_of(each.record) for each in found]


def red_workflows(filer):
    return [each.path for each in filer.watch.tracker.summaries.values() if each.red_since]
