"""The comment on a regression compares the release that brought the error back with its baseline."""

import pytest

from aggregator.issues.life import regression
from aggregator.records.record import ErrorRecord
from aggregator.state.provenance import Provenance
from tests.unit.desk import WINDOW
from tests.unit.issues.deploys import HOUR, Shop


@pytest.fixture
def shop():
    """The error occurred in release 2.4, and its issue was closed."""
    made = Shop()
    made.fail("2.4")
    made.skip(WINDOW)
    made.skip(HOUR)
    made.desk.github.close(1, "completed")
    made.skip(HOUR)
    return made


def reopen_with_sample(shop, release, monkeypatch):
    """Returns the two releases that the comment compares."""
    compared = []

    def find_provenance(repository, sample, settings, releases):
        compared.append(releases)
        yield from ()
        return Provenance()

    monkeypatch.setattr(regression, "find_provenance", find_provenance)
    shop.desk.sample = ErrorRecord(message="id", release=release, service="shop")
    shop.skip(WINDOW)
    assert shop.desk.github.open_issues()
    (releases,) = compared
    return releases


@pytest.mark.parametrize(
    ("deployed", "failing", "expected"),
    [
        (["2.5", "2.6"], ["2.6"], ("2.5", "2.6")),
        (["2.5", "2.6", "2.7"], ["2.6", "2.7"], ("2.5", "2.6")),
        (["2.5"], ["2.4", "2.5"], ("2.4", "2.5")),
    ],
)
def test_the_baseline_is_the_replaced_release(shop, monkeypatch, deployed, failing, expected):
    for old, new in zip(["2.4", *deployed], deployed, strict=False):
        shop.start(new)
        shop.stop(old)
    for release in failing:
        shop.fail(release)
    assert reopen_with_sample(shop, failing[-1], monkeypatch) == expected


def test_a_canary_that_was_rolled_back_is_not_the_baseline(shop, monkeypatch):
    shop.start("2.5")
    shop.stop("2.4")
    shop.run_briefly("2.6")
    shop.skip(HOUR)
    shop.start("2.7")
    shop.fail("2.7")
    assert reopen_with_sample(shop, "2.7", monkeypatch) == ("2.5", "2.7")


@pytest.mark.parametrize(("has_other_error", "baseline"), [(True, "2.5"), (False, "2.4")])
def test_a_release_that_announces_nothing_is_known_by_its_errors(
    shop, monkeypatch, has_other_error, baseline
):
    if has_other_error:
        shop.fail("2.5", number=2, count=1)
    shop.skip(HOUR)
    shop.fail("2.6")
    assert reopen_with_sample(shop, "2.6", monkeypatch) == (baseline, "2.6")
