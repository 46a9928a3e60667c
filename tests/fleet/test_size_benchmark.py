"""`make bench-fleet` works at a tiny size. No figure of speed is judged here."""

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
