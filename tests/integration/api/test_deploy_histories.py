"""Deploy histories, each with the right verdict on its last release.

Every history is judged twice: against the release that really ran, and against the default baseline. Where the default
gets a history wrong, `by_default` records its verdict. docs/reference/release-checks.md lists these limits.
Every history is also told with programs that announce themselves, where `if_announced` records a wrong default.
"""

from typing import NamedTuple

import pytest

from tests.integration.counted import DAY, HOUR
from tests.integration.deploys import Deploys
from tests.integration.kit import FakeClock

NOON = 20_000.0 * DAY + 12 * HOUR
MINUTE = 60
PASSES, FAILS, NO_VERDICT = "passes", "fails", "no verdict"
OLD, RARE, BUG = 1, 2, 3  # These are errors. The first two are older than every checked release.
A, B, C, D = (digit * 40 for digit in "abcd")  # These are commits.
DATABASE = "no connection to db:5432"
PRODUCTION, STAGING = {"environment": "production"}, {"environment": "staging"}


class History(NamedTuple):
    steps: list
    checked: str
    running: str
    verdict: str
    by_default: str = ""
    options: dict | None = None
    if_announced: str = ""


class SilentDeploys(Deploys):
    async def run(self, *arguments, **more):
        """These programs announce nothing."""


def start(release):
    return lambda shop: shop.run(release)


def fail(release, *errors, machine="web", **more):
    async def step(shop):
        await shop.run(release, more.get("service", "shop"), more.get("environment", ""), machine)
        await shop.fail(release, *errors, **more)

    return step


def outage(release, cause, *errors, machine="web", **more):
    async def step(shop):
        await shop.run(release, more.get("service", "shop"), more.get("environment", ""), machine)
        await shop.fail_together(release, cause, *errors, **more)

    return step


def wait(seconds):
    return lambda shop: shop.wait(seconds)


def decide(action, *errors):
    return lambda shop: shop.decide(action, *errors)


def runs(release, *errors, days=2, **more):
    """The release has these errors at the start and at the end of so many days."""
    return [fail(release, *errors, **more), wait(days * DAY), fail(release, *errors, **more), wait(HOUR)]


def commit(number):
    return f"{number:02x}" + "e" * 38


def ship_twenty_commits():
    """The eighth commit brings a bug, and ships although its check has failed."""
    steps = [[fail(commit(number), OLD, *([BUG] * (number >= 7))), wait(HOUR)] for number in range(20)]
    return [step for pair in steps for step in pair]


def stop_and_roll_back(bad, running):
    return [fail(bad, BUG, count=9), wait(5 * MINUTE), fail(running, OLD), wait(5 * MINUTE)]


GOOD = {
    "a release has only the bugs of the running one": History(
        [*runs("1.0", OLD), fail("1.1", OLD)], "1.1", "1.0", PASSES
    ),
    "twenty commits a day ship despite a failed check": History(
        ship_twenty_commits(), commit(19), commit(18), PASSES
    ),
    "the database fails during a canary": History(
        [*runs("1.0", OLD), outage("1.1", DATABASE, count=200, machine="canary"), outage("1.0", DATABASE, [16])],
        "1.1", "1.0", PASSES,
    ),
    "the database fails for two services after the rollout": History(
        [*runs("1.0", OLD, *range(10, 16)), outage("1.1", DATABASE, count=500),
         outage("7.0", DATABASE, [16], service="mail")],
        "1.1", "1.0", PASSES,
    ),
    "requests time out for the canary and the running release": History(
        [outage("1.0", "TimeoutError: timed out in api.fetch", range(10, 14)),
         outage("1.1", "TimeoutError: timed out in api.fetch")],
        "1.1", "1.0", PASSES,
    ),
    "a weekly batch fails as often as last week": History(
        [fail("1.0", RARE, count=900), wait(3 * DAY), *runs("1.1", OLD, days=4), fail("1.2", RARE, count=1_100)],
        "1.2", "1.1", PASSES,
    ),
    "a hotfix ships while staging is ahead": History(
        [*runs("2.4.0", OLD, **PRODUCTION), fail("2.5.0", OLD, BUG, **STAGING), fail("2.4.1", OLD, **PRODUCTION)],
        "2.4.1", "2.4.0", PASSES,
    ),
    "one forgotten machine runs a release of last month": History(
        [*runs("1.0", OLD), *runs("1.1", BUG, days=20), fail("1.0", OLD, machine="old"), fail("1.2", BUG)],
        "1.2", "1.1", PASSES,
    ),
    "one forgotten machine fails after the release of this morning": History(
        [*runs("1.0", OLD), fail("1.1", BUG), wait(3 * HOUR), fail("1.0", OLD, machine="old"), fail("1.2", BUG)],
        "1.2", "1.1", PASSES, by_default=FAILS,
    ),
    "the commit after a stopped one has the fix": History(
        [*runs(A, OLD), *stop_and_roll_back(B, A), fail(C, OLD)], C, A, PASSES
    ),
    "an upstream service fails for the canary and the running release": History(
        [*runs("1.0", OLD), fail("1.0", OLD, count=9_000), fail("1.1", OLD, count=1_000)], "1.1", "1.0", PASSES
    ),
    "a rare bug of an earlier release occurs again after three months": History(
        [fail("1.0", RARE), wait(90 * DAY), *runs("1.9", OLD), fail("2.0", RARE, count=300)], "2.0", "1.9", PASSES
    ),
    "the running release never had an error": History(
        [*runs("1.0", OLD), start("1.1"), fail("1.2", OLD)], "1.2", "1.1", PASSES
    ),
    "the running commit never had an error": History([*runs(A, OLD), start(B), fail(C, OLD)], C, B, PASSES),
    "the bug occurred before the programs named their release": History(
        [*runs("", OLD), fail("1.0", OLD)], "1.0", "0.9", PASSES
    ),
    "the team has muted the new error and the surge": History(
        [*runs("1.0", OLD), fail("1.1", OLD, BUG, count=500), decide("mute", OLD), decide("mute", BUG)],
        "1.1", "1.0", PASSES,
    ),
    "a second release candidate has the bug of the first": History(
        [*runs("1.0", OLD), *runs("2.0-rc.1", BUG), fail("2.0-rc.2", BUG)], "2.0-rc.2", "2.0-rc.1", PASSES
    ),
    "production has run a beta for weeks": History(
        [*runs("1.0", OLD), *runs("2.0-beta.1", BUG, days=20), fail("2.0", BUG)],
        "2.0", "2.0-beta.1", PASSES, by_default=FAILS, if_announced=FAILS,
    ),
    "a returned bug has shipped with the running release": History(
        [*runs("1.0", OLD, BUG), decide("resolve", BUG), *runs("1.1", OLD, BUG), fail("1.2", BUG)],
        "1.2", "1.1", PASSES,
    ),
}  # fmt: skip

BAD = {
    "a release has a new bug": History([*runs("1.0", OLD), fail("1.1", OLD, BUG)], "1.1", "1.0", FAILS),
    "the next commit has the bug of a stopped commit": History(
        [*runs(A, OLD), *stop_and_roll_back(B, A), fail(C, BUG)], C, A, FAILS
    ),
    "three commits in a row have the same bug": History(
        [*runs(A, OLD), *stop_and_roll_back(B, A), *stop_and_roll_back(C, A), fail(D, BUG)], D, A, FAILS
    ),
    "the stopped commit shared a machine and an error with the running one": History(
        [*runs(A, OLD), fail(A, OLD), fail(B, OLD, BUG), fail(A, OLD), wait(3 * DAY), fail(C, BUG)], C, A, FAILS
    ),
    "the running commit has no error after the rollback": History(
        [*runs(A, OLD), fail(B, BUG), start(A), wait(HOUR), fail(C, BUG)], C, A, FAILS, by_default=PASSES
    ),
    "the running release never had an error, and the stopped one had the bug": History(
        [*runs("1.0", OLD), start("1.1"), fail("1.2", BUG), start("1.1"), wait(HOUR), fail("1.3", BUG)],
        "1.3", "1.1", FAILS, by_default=PASSES,
    ),
    "the final release has the bug of its release candidate": History(
        [*runs("2.4.0", OLD), *runs("2.5.0-rc.1", BUG, **STAGING), fail("2.5.0", BUG, **PRODUCTION)],
        "2.5.0", "2.4.0", FAILS, options=PRODUCTION,
    ),
    "a commit has the bug of an earlier commit that ran only in staging": History(
        [*runs(A, OLD, **PRODUCTION), *runs(B, BUG, **STAGING), fail(C, BUG, **PRODUCTION)],
        C, A, FAILS, by_default=PASSES,
    ),
    "a hotfix has a bug that staging had first": History(
        [*runs("2.4.0", OLD), fail("2.5.0", BUG, **STAGING), fail("2.4.1", BUG, **PRODUCTION)], "2.4.1", "2.4.0", FAILS
    ),
    "the canary fails before the running commit has its first error": History(
        [start(A), fail(B, BUG), wait(MINUTE), fail(A, OLD)], B, A, FAILS
    ),
    "a function with six callers breaks": History(
        [*runs("1.0", OLD), outage("1.1", "KeyError: 'account' in views.find_user")],
        "1.1", "1.0", FAILS, options={"min_count": 3},
    ),
    "a shared library breaks two services": History(
        [*runs("1.0", OLD), outage("1.1", "KeyError: 'eur'"), outage("7.0", "KeyError: 'eur'", [16], service="mail")],
        "1.1", "1.0", FAILS,
    ),
    "a known error surges": History([*runs("1.0", OLD, count=3), fail("1.1", OLD, count=100)], "1.1", "1.0", FAILS),
    "a known error surges again after the rollback": History(
        [*runs(A, OLD), fail(B, OLD, count=900), wait(HOUR), fail(A, OLD), fail(C, OLD, count=900)], C, A, FAILS
    ),
    "a weekly batch fails twenty times as often": History(
        [fail("1.0", RARE, count=50), wait(7 * DAY), fail("1.1", RARE, count=1_000)], "1.1", "1.0", FAILS
    ),
    "a fixed bug returns in two commits in a row": History(
        [*runs(A, OLD, BUG), decide("resolve", BUG), *runs(B, OLD), *stop_and_roll_back(C, B), fail(D, BUG)],
        D, B, FAILS,
    ),
    "a release has a mistyped host name": History(
        [*runs("1.0", OLD), outage("1.1", "no connection to dbb:5432")], "1.1", "1.0", NO_VERDICT
    ),
    "a mistyped host name causes only known errors": History(
        [*runs("1.0", *range(10, 16)), outage("1.1", "no connection to dbb:5432")], "1.1", "1.0", NO_VERDICT
    ),
    "the next commit has the mistyped host name of a stopped commit": History(
        [*runs(A, OLD), outage(B, "no connection to dbb:5432"), fail(A, OLD), outage(C, "no connection to dbb:5432")],
        C, A, NO_VERDICT,
    ),
    "a host name is mistyped while the last outage of the database is still recorded": History(
        [outage("1.0", DATABASE), wait(HOUR / 2), outage("1.1", "no connection to dbb:5432", count=9)],
        "1.1", "1.0", NO_VERDICT,
    ),
    "the database failed this morning, and now only the canary cannot reach it": History(
        [outage("1.0", DATABASE), wait(5 * HOUR), outage("1.1", DATABASE, count=9)], "1.1", "1.0", NO_VERDICT
    ),
    "the canary uses localhost, which also failed once on a laptop": History(
        [outage("1.0", "no connection to localhost:5432", [16], environment="development"),
         outage("1.1", "no connection to localhost:5432", **PRODUCTION)],
        "1.1", "1.0", NO_VERDICT,
    ),
    "an assertion with six callers says unreachable": History(
        [*runs("1.0", OLD), outage("1.1", "AssertionError: unreachable in cart.total")], "1.1", "1.0", FAILS
    ),
    "a surge runs across the border of two windows": History(
        [fail("1.0", OLD), wait(14 * MINUTE), fail("1.1", OLD, count=95), wait(2 * MINUTE), fail("1.1", OLD, count=95)],
        "1.1", "1.0", FAILS,
    ),
    "the final release has the bug of its snapshot": History(
        [*runs("2.4.0", OLD), *runs("2.5.0-SNAPSHOT", BUG), fail("2.5.0", BUG)], "2.5.0", "2.4.0", FAILS
    ),
    "every job fails, and the SDK drops the repeats": History(
        [*runs("1.0", OLD), fail("1.1", BUG, at_least=True)], "1.1", "1.0", NO_VERDICT, options={"min_count": 3}
    ),
}  # fmt: skip

# Only announcements help here, because a release before the baseline has had the bug.
UNNOTICED = {
    "a bug is reverted and lands again": History(
        [*runs(A, OLD), *stop_and_roll_back(B, A), *runs(C, OLD), fail(D, BUG)], D, C, PASSES
    ),
}
HISTORIES = GOOD | BAD | UNNOTICED
QUICK = "the next commit has the bug of a stopped commit"


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[] if name == QUICK else pytest.mark.long) for name in HISTORIES]
)
@pytest.mark.parametrize("announces", [False, True], ids=["silent", "announced"])
async def test_the_verdict_on_a_deploy_history(tmp_path, name, announces):
    history = HISTORIES[name]
    shop = await (Deploys if announces else SilentDeploys)(tmp_path, FakeClock(NOON)).start()
    for step in history.steps:
        await step(shop)
    verdicts = []
    for against in (history.running, ""):
        found = await shop.judge(
            history.checked, service="shop", against=against, **history.options or {}
        )
        assert found.services
        verdicts.append({True: PASSES, False: FAILS, None: NO_VERDICT}[found.passed])
    if announces and name in UNNOTICED:
        history = history._replace(verdict=FAILS)
    by_default = history.if_announced if announces else history.by_default
    assert verdicts == [history.verdict, by_default or history.verdict]
