"""GitHub refuses a label of a new issue."""

import pytest
from github import GithubException

from aggregator.base.reason import Reason
from aggregator.github.failures import LabelRejected
from node.clock import SystemClock
from node.github.errors import about_new_issue
from node.store import open_store
from node.store.state import open_state
from tests.github.model.issues import Label
from tests.integration.github_world import github_world
from tests.integration.issues.filer import Filer


@pytest.fixture
async def filer(tmp_path):
    async with github_world() as world, open_store(tmp_path) as store:
        yield Filer(world, store, await open_state(store, "alice", SystemClock()))


def archive(filer, name):
    world = filer.world.standin.world
    world.first_repository.labels[name] = Label(world.new_id(), name, archived=True)


@pytest.mark.long
async def test_issue_gets_only_our_own_label_if_another_is_archived(filer):
    archive(filer, "bug")
    assert await filer.file(1) == [Reason.CREATED]
    (issue,) = await filer.world.issues()
    assert [label["name"] for label in issue["labels"]] == ["error-aggregator"]
    assert [each["status"] for each in await filer.world.asked("POST", "/issues")] == [422, 201]


@pytest.mark.long
async def test_no_issue_is_created_without_our_own_label(filer):
    archive(filer, "error-aggregator")
    assert await filer.file(1) == [Reason.REJECTED]
    (outcome,) = filer.issues.unfiled
    assert outcome.text == "422 Validation Failed; Label name invalid: error-aggregator"
    assert [each["status"] for each in await filer.world.asked("POST", "/issues")] == [422, 422]


@pytest.mark.parametrize(
    ("status", "detail", "raised"),
    [
        (422, {"resource": "Label", "code": "custom", "message": "name is too long"}, LabelRejected),
        (422, {"resource": "Issue", "field": "labels", "code": "invalid"}, LabelRejected),
        (422, "Archived labels cannot be added", LabelRejected),
        (422, {"resource": "Issue", "field": "title", "code": "invalid"}, GithubException),
        (422, {"resource": "Label", "message": "was submitted too quickly"}, GithubException),
        (500, {"resource": "Label"}, GithubException),  # The issue may exist.
    ],
)
def test_only_a_failed_validation_of_a_label_allows_a_second_request(status, detail, raised):
    with pytest.raises(raised), about_new_issue():
        raise GithubException(status, {"message": "Validation Failed", "errors": [detail]})
