"""A node picks up a renewed token without a reload."""

import pytest

from tests.fleet.filing_node import BY_HAND, PATIENT_TAKEOVER
from tests.fleet.shop import eventually


@pytest.mark.long
def test_filing_resumes_before_the_next_tick(start, shop, tmp_path):
    token = tmp_path / "github-token"
    token.write_text("revoked-long-ago")
    settings = {**BY_HAND, **PATIENT_TAKEOVER, "bundle.threshold": 1}
    node = start(settings, environment={"CREDENTIALS_DIRECTORY": str(tmp_path)})
    token.write_text(shop.hub.token)
    node.report({"type": "KeyError", "message": "'town'"})
    node.bundle()
    eventually(shop.issues, "the issue", shown=node.story)
