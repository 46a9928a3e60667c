"""The released name of `aggregator.issues.pattern_plan`."""

from aggregator.issues.pattern_plan import *  # noqa: F403
