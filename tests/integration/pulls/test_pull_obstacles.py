"""`pulls list` and the issue show what keeps an error from its pull request."""

from aggregator.pulls.proposing.propose import CHECKING
from tests.integration.pulls import test_pull_service
from tests.integration.pulls.test_pull_service import Trouble

node = test_pull_service.node


async def test_large_repository_is_explained_once_and_not_downloaded_again(node, monkeypatch):
    downloads = []

    async def download(*_):
        downloads.append(1)
        raise Trouble("the repository is too large")

    monkeypatch.setattr("node.pulls.tasks.pull_tools.download_archive", download)
    await node.work(1)
    await node.work(1)
    assert (len(downloads), node.record().why) == (1, "the repository is too large")
    assert sum("too large" in each for each in node.comments(1)) == 1


async def test_running_check_is_shown_and_missing_python_is_no_refusal(node):
    seen = []

    async def check():
        seen.append(node.record().why)
        raise Trouble("this machine lacks Python 3.98")

    node.in_sandbox = check
    await node.work(1)
    assert (seen, node.record().state) == ([CHECKING], "none")
    assert sum("lacks Python 3.98" in each for each in node.comments(1)) == 1
