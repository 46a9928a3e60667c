"""Shares the seeds of a random test among the suites."""

import pytest


def seeds(quick, long, slow):
    """Each argument is the number of seeds up to and including that suite."""
    return [
        *range(quick),
        *(pytest.param(seed, marks=pytest.mark.long) for seed in range(quick, long)),
        *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(long, slow)),
    ]


def chosen_seeds(*chosen, up_to):
    """The seeds from 1 to `up_to`. All seeds that are not chosen are `slow`."""
    return [
        seed if seed in chosen else pytest.param(seed, marks=pytest.mark.slow)
        for seed in range(1, up_to + 1)
    ]
