"""Real light nodes call three full ones. The test destroys one full node with its disk."""

import shutil
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import combinations

import pytest

from tests.fleet.fleet import name
from tests.fleet.machines import Machine, let_file, wait_for
from tests.fleet.shop import count_in
from tests.sender import error

COMMON, EARLY, LATE = 1, 100, 200  # numbers of errors; each worker has its own early and late one


def shown(machine):
    return {row.signature: row.count for row in machine.control.errors()}


@pytest.mark.parametrize(
    "size", [pytest.param(3, marks=pytest.mark.long), pytest.param(30, marks=pytest.mark.slow)]
)
def test_counts_and_stack_traces_outlive_a_full_node_and_its_disk(tmp_path_factory, shop, size):
    tmp_path = tmp_path_factory.mktemp("light")  # the path of a socket must be short
    with ExitStack() as stack, ThreadPoolExecutor(4) as pool:
        full = first, *survivors = [Machine(tmp_path / f"full-{each}", stack).named() for each in "abc"]
        workers = [Machine(tmp_path / f"worker-{each:02}", stack).named() for each in range(size)]
        invitation = first.found().invite("--uses", "2")
        for machine in survivors:
            let_file(machine, shop)
            machine.join(invitation).start()
        for one, other in combinations(full, 2):
            one.wait_linked(other)
        invitation = first.invite("--light")
        list(pool.map(lambda worker: worker.join(invitation).start(), workers))
        expected, hosts = Counter(), {}

        def report(worker, number, count):
            worker.report_now([error(COMMON), *[error(number)] * count])
            expected.update({name(COMMON): 1, name(number): count})
            hosts[number] = worker.name

        for number, worker in enumerate(workers):
            report(worker, EARLY + number, 3 + number)
        # A third of the workers is gone for good, so only copies can save their errors. The others may be in a call.
        gone, staying = workers[: size // 3], workers[size // 3 :]
        assert set(pool.map(Machine.stop, gone)) == {0}
        first.kill()
        shutil.rmtree(first.state)

        for number, worker in enumerate(staying):
            report(worker, LATE + number, 3)
        wait_for(lambda: all(shown(each).keys() == expected.keys() for each in survivors))
        assert set(pool.map(Machine.stop, staying)) == {0}
        wait_for(lambda: all(shown(each) == expected for each in survivors))

        def has_all_issues():
            for each in survivors:
                each.control.bundle(dry_run=False)
            return len(shop.issues()) >= len(expected)

        wait_for(has_all_issues)
        issues = shop.issues()
        assert len(issues) == len(expected)
        for number, host in {COMMON: "worker-", **hosts}.items():
            (issue,) = (each for each in issues if f"Error{number}:" in each["title"])
            assert count_in(issue) == expected[name(number)]
            assert f'File "/srv/app/steps.py", line 20, in step_{number}\n' in issue["body"]
            assert host in issue["body"]
        for machine in survivors:
            light = machine.control.light_summary()
            assert (light.machines, light.with_errors, light.lost) == (size, size, 0)
            assert {row.peer for row in machine.control.peers()} == {each.peer for each in full}
            assert "worker-" not in machine.warnings()
