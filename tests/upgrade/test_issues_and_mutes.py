"""After an upgrade, errors keep their issues and mutes, although the node now learns patterns from them.

With AGGREGATOR_TEST_RELEASE, the checkout of 125679bd with its `.venv`, that release runs before the upgrade. Otherwise
today's node takes its place, with nine similar messages: too few for a pattern. `test_releases.py` opens the old files.
"""

import os
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.fleet.founding import reserve
from tests.fleet.shop import Shop
from tests.integration.standin import started
from tests.upgrade.machine import Machine
from tests.upgrade.record import sign_group

USERS = "ada ben cleo dan eva finn gus hana ida jon kai lena mia nils olga".split()  # noqa: SIM905
SIMILAR = [{"message": f"payment declined for user {user}", "service": "till"} for user in USERS]
MUTED, FILED = SIMILAR[:2]
OTHER_MUTED = {"message": "the drawer is open", "service": "till"}
OTHER_FILED = {"message": "printer 4 has no paper", "service": "till"}


def detail(machine, record):
    return machine.ask(f"errors/{sign_group(record)}")


def issue_of(machine, record):
    return (detail(machine, record)["errors"][0]["issue"] or {}).get("number")


def read_states(machine):
    records = (MUTED, FILED, OTHER_MUTED, OTHER_FILED)
    return [(issue_of(machine, each), detail(machine, each)["mute"]) for each in records]


@pytest.mark.long
def test_errors_keep_their_issues_and_mutes_when_a_pattern_is_learned(tmp_path):
    release = os.environ.get("AGGREGATOR_TEST_RELEASE")
    with ExitStack() as stack:
        hub, port = stack.enter_context(started()), reserve(stack)
        with Machine(tmp_path, hub, port, files=True, checkout=release and Path(release)) as old:
            old.report(*SIMILAR[: 12 if release else 9], OTHER_MUTED)
            for each in (MUTED, OTHER_MUTED):
                old.ask("decisions", action="mute", subject=sign_group(each))
            old.report(FILED | {"count": 3}, OTHER_FILED | {"count": 3})

            def are_filed():
                old.ask("bundle", dry_run=False)
                return issue_of(old, FILED) and issue_of(old, OTHER_FILED)

            old.wait(are_filed, "both issues")
            before = read_states(old)
        assert [bool(mute) for _, mute in before] == [True, False, True, False]

        new = stack.enter_context(Machine(tmp_path, hub, port, files=True))
        new.report(*SIMILAR)
        new.wait(lambda: detail(new, FILED)["group"].startswith("p1-"), "the pattern")
        new.report(*(each | {"count": 3} for each in (*SIMILAR, OTHER_MUTED, OTHER_FILED)))
        new.ask("bundle", dry_run=False)
        new.wait(lambda: new.ask("bundles") == [], "the end of filing")
        assert read_states(new) == before
        assert [row["count"] for row in detail(new, MUTED)["errors"]] == [5]
        assert [each["state"] for each in Shop(hub, hub.repository).issues()] == ["open", "open"]
