"""A run as people name it."""

import pytest

from node.ci.cli.address import read_address
from node.cli.command import Usage

RUN = "https://github.com/acme/shop/actions/runs/47"


@pytest.mark.long
@pytest.mark.parametrize(
    ("run", "repository", "wanted"),
    [
        (" 47\n", "", (47, "", 0, "")),
        (47, "git@github.com:acme/shop.git", (47, "acme/shop", 0, "")),
        (RUN, "Acme/Shop", (47, "acme/shop", 0, "github.com")),
        (f"<{RUN}#summary-9>", "", (47, "acme/shop", 0, "github.com")),
        (f"{RUN}/job/9?pr=3#step:4:1", "", (47, "acme/shop", 0, "github.com")),
        (f"{RUN}/attempts/2", "", (47, "acme/shop", 2, "github.com")),
        ("api.github.com/repos/acme/a.js/actions/runs/47/", "", (47, "acme/a.js", 0, "github.com")),
        ("https://git.example/actions/runs/actions/runs/47", "", (47, "actions/runs", 0, "git.example")),
    ],
)
def test_address_names_run_repository_and_attempt(run, repository, wanted):
    assert read_address(run, repository) == wanted


@pytest.mark.parametrize(
    ("run", "repository", "remedy"),
    [
        *((run, "", "the ID of a run") for run in ("", "0", "9" * 30, "github.com/acme/shop/pull/47")),
        (RUN, "acme/other", "leave out --repo"),
        (47, "shop", "expected OWNER/REPO"),
    ],
)
def test_wrong_address_gets_a_remedy(run, repository, remedy):
    with pytest.raises(Usage, match=remedy):
        read_address(run, repository)
