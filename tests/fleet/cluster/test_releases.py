"""`releases check` judges a canary with real nodes, and gives no verdict where it cannot know."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from tests import forked
from tests.fleet.fleet import name
from tests.fleet.machines import Machine, wait_for
from tests.sender import error

pytestmark = pytest.mark.long


def releases(machine, *arguments):
    command = [sys.executable, "-m", "node.cli", "--config", str(machine.config), "releases", *arguments]
    return forked.run(command, env=machine.environment, cwd=machine.directory)


def failing(release, numbers):
    return [error(number, service="shop", release=release) for number in numbers]


def test_a_canary_on_a_light_node_fails_for_its_one_new_bug(tmp_path_factory):
    tmp_path = tmp_path_factory.mktemp("canary")  # The path of a socket must be short.
    with ThreadPoolExecutor(1) as pool, ExitStack() as stack:
        full, canary = Machine(tmp_path / "full", stack).found(), Machine(tmp_path / "canary", stack)
        canary.join(full.invite("--light")).start()
        full.report_now(failing("shop@2.4.0", range(1, 6)) * 5)
        unknown = releases(full, "check", "2.5.0", "--wait", "1s")
        assert unknown.returncode == 0
        assert "The latest releases are shop@2.4.0" in unknown.stdout
        assert "less than seven days" in unknown.stderr

        watch = pool.submit(releases, full, "check", "2.5.0", "--wait", "5m")
        canary.report_now(failing("shop@2.5.0", range(2, 7)))
        failed = watch.result()
        assert failed.returncode == 1, failed.stderr
        assert "Failed: shop 2.5.0 has 1 new error." in failed.stdout
        assert [number for number in range(1, 7) if f"Error{number}:" in failed.stdout] == [6]

        passed = releases(full, "check", "shop@2.5.0", "--min-count", "3", "--json")
        assert (passed.returncode, json.loads(passed.stdout)["passed"]) == (0, True)
        groups = releases(full, "show", "v2.5.0").stdout.split("\n\n")[1:4]
        assert [(each.partition(":")[0], each.count("\n") - 1) for each in groups] == [
            ("New", 1),
            ("Known", 4),
            ("Not seen", 1),
        ]
        assert name(1)[:11] in groups[2]
        assert releases(full).stdout.splitlines()[1].split()[:2] == ["shop", "2.5.0"]
        assert not json.loads(releases(full, "--json", "--service", "web", "check", "2.5.0").stdout)[
            "services"
        ]

        refused = releases(canary, "check", "2.5.0", "--wait", "5m")
        assert (refused.returncode, "light node" in refused.stderr) == (3, True)
        for wrong in (["check", ""], ["check", "2.5.0", "--wait", "soon"]):
            assert releases(full, *wrong).returncode == 2


def test_a_node_gives_no_verdict_until_it_has_caught_up(tmp_path):
    with ExitStack() as stack:
        first, second = Machine(tmp_path / "first", stack).found(), Machine(tmp_path / "second", stack)
        first.report_now(failing("1.0", [1]))
        second.join(first.invite())
        first.kill()
        assert releases(second, "check", "2.0").returncode == 3
        second.start()
        second.report_now(failing("2.0", [1]))
        alone = releases(second, "check", "2.0", "--json")
        assert (alone.returncode, json.loads(alone.stdout)["passed"]) == (3, None)
        first.start()
        codes = wait_for(lambda: {releases(second, "check", "2.0").returncode} - {3})
        assert codes == {0}
        assert "Known" in releases(second, "show", "2.0").stdout
