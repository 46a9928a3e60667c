"""A 403 is explained as a missing permission only if GitHub says so."""

from types import SimpleNamespace

import pytest
from github import GithubException

from aggregator.github.failures import is_hidden_pull
from node.ci.service import _explain_failure
from node.config import Config
from node.github.errors import about_issue, failure_of
from node.ops.doctor.github import explain
from node.ops.live.run import find_remedy
from tests.github.wire.guard import SIGN_ON

LIFETIME = (
    "The 'acme' organization forbids access via a fine-grained personal access tokens if the token's lifetime is "
    "greater than 366 days."
)
ADDRESS = (
    "Although you appear to have the correct authorization credentials, the `acme` organization has an IP allow "
    "list enabled, and your IP address is not permitted to access this resource."
)
CLASSIC = "`acme` forbids access via a personal access token (classic)."
POLICIES = {
    LIFETIME: "shorter lifetime",
    ADDRESS: "this machine's address",
    CLASSIC: "kind of token",
    SIGN_ON: "log in",
}


def refuse(message):
    return GithubException(403, {"message": message}, {})


def list_explanations(message):
    """The words of `doctor`, of `doctor --live` and of the watch over workflows."""
    failure = failure_of(refuse(message), write=True, now=0)
    finding = explain(failure, "repository", "acme/shop", SimpleNamespace(config=Config()))
    live = find_remedy(SimpleNamespace(permission="Issues: write"), failure)
    return [repr(finding), f"{failure} {live}", _explain_failure(failure)]


def test_only_an_inaccessible_resource_means_a_missing_permission():
    assert all(
        "permission" in each for each in list_explanations("Resource not accessible by integration")
    )
    for message in (*POLICIES, "Sorry. Your account was suspended."):
        for explanation in list_explanations(message):
            assert "permission" not in explanation
            assert POLICIES.get(message, message) in explanation


@pytest.mark.parametrize("message", POLICIES, ids=POLICIES.values())
def test_policy_of_an_organisation_is_not_about_one_issue(message):
    with pytest.raises(GithubException), about_issue(7):
        raise refuse(message)
    assert not is_hidden_pull(failure_of(refuse(message), write=False, now=0))
