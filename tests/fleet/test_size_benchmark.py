"""`make bench-fleet` works at a tiny size. No figure of speed is judged here.

The tests are expensive, because the benchmark starts several real nodes even at this size.
"""

import math
from contextlib import ExitStack

import pytest

from tests.benchmarks.fleet_size.__main__ import Benchmark, parse

pytestmark = pytest.mark.long


def test_benchmark_measures_every_figure_and_a_new_node_accepts_its_pages():
    options = parse(["--machines=1", "--hours=50", "--errors=5", "--issues=1", "--hurry"])
    with ExitStack() as stack:
        figures = {each.name: each.value for each in Benchmark(options, stack).measure()}
    assert all(map(math.isfinite, figures.values())), figures
    assert figures["issues that it created"] == 1
    assert figures["new node: mutes, of 1"] == 1
    assert figures["new node: uncompressed data in `pages`"] > 0.9 * figures["disk: data in `pages`"] > 0
    assert figures["new node: download"] > 0


def test_imitated_light_nodes_deliver_exact_counts_and_samples():
    options = parse(["--light-nodes=6", "--minutes=2", "--errors=40", "--hurry"])
    with ExitStack() as stack:
        figures = {each.name: each.value for each in Benchmark(options, stack).measure_crowd()}
    assert figures["crowd: occurrences"] >= 6 * 2 * 30
    assert figures["crowd: wrong counts, on all nodes"] == 0
    assert figures["crowd: machines that a node does not know"] == 0
    assert any(value for name, value in figures.items() if name.endswith("with a sample"))


def test_a_new_node_fetches_a_year_of_monthly_counts():
    with ExitStack() as stack:
        benchmark = Benchmark(parse(["--year-errors=60", "--hurry"]), stack)
        figures = {each.name: each.value for each in benchmark.measure_months()}
    assert figures["months: added rows"] == 12 * 60
    assert figures["months: its download"] > 0


@pytest.mark.slow
def test_light_node_joins_a_fleet_of_any_age_with_little_traffic():
    options = parse(["--machines=5", "--hours=200", "--errors=50", "--idle-seconds=1", "--hurry"])
    with ExitStack() as stack:
        figures = list(Benchmark(options, stack).measure_light())
    young, old = (each.value for each in figures if each.name.endswith("traffic to join"))
    assert 0 < young < 100
    assert 0 < old < 100


@pytest.mark.slow
def test_real_fleet_keeps_exact_counts_and_one_issue_for_each_bug_after_its_filer_is_killed():
    options = parse(["--real-full-nodes=3", "--real-light-nodes=2", "--idle-seconds=1"])
    with ExitStack() as stack:
        figures = {each.name: each.value for each in Benchmark(options, stack).measure_real()}
    assert all(map(math.isfinite, figures.values())), figures
    assert figures["real fleet, after the kill: issues"] == 20
    assert figures["real fleet, after the kill: wrong counts"] == 0


@pytest.mark.slow
def test_imitated_jobs_are_counted_exactly_and_expire():
    with ExitStack() as stack:
        benchmark = Benchmark(parse(["--ranks=8", "--jobs=20"]), stack)
        figures = {
            each.name: each.value for each in (*benchmark.measure_ranks(), *benchmark.measure_jobs())
        }
    assert figures["ranks: occurrences"] == 2 * 8
    assert figures["ranks: wrong counts"] == figures["jobs: wrong counts"] == 0
    assert (figures["jobs: machines"], figures["jobs, 27 hours later: machines"]) == (20, 0)
