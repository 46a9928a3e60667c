"""The released name of `aggregator.output.forms`."""

from aggregator.output.forms import *  # noqa: F403
