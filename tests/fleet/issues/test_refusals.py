"""GitHub keeps refusing new issues. Every machine says so, with GitHub's own words."""

import pytest

from tests.fleet.conftest import Start
from tests.fleet.filing_node import BY_HAND
from tests.fleet.shop import Shop, eventually
from tests.sender import error

WORDS = "422 Validation Failed; Label name invalid: error-aggregator"


@pytest.mark.long
def test_status_and_doctor_quote_github_until_the_issue_is_created(shop: Shop, start: Start) -> None:
    shop.github.post("labels", {"name": "error-aggregator"})
    shop.github.patch("labels/error-aggregator", {"archived": True})
    node = start(BY_HAND)
    node.report(*[error(1)] * 3)
    eventually(lambda: node.bundle()["refused"], "a refusal", shown=node.story)
    status, doctor = node.run_cli("status"), node.run_cli("doctor")
    assert status.stdout.startswith("Working, but something needs your attention.")
    assert WORDS in " ".join(status.stdout.split())
    assert WORDS in " ".join(doctor.stdout.split())
    assert doctor.returncode == 1

    shop.github.patch("labels/error-aggregator", {"archived": False})
    eventually(lambda: node.bundle()["created"], "the issue", shown=node.story)
    assert node.status()["warnings"] == []


@pytest.mark.long
def test_refused_login_is_quoted_once_until_the_error_is_muted(shop: Shop, start: Start) -> None:
    node = start(BY_HAND, token="revoked-long-ago")
    node.report(*[error(1)] * 3)
    eventually(lambda: node.bundle()["waiting"], "a refusal", shown=node.story)
    said = " ".join(node.run_cli("status").stdout.split())
    assert said.count("cannot create issues") == said.count("401 Bad credentials") == 1
    node.cli("mute", node.error("Error1")["group"])
    assert "Bad credentials" not in str(node.status()["warnings"])
