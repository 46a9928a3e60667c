"""The released name of `aggregator.issues.ci_text`."""

from aggregator.issues.ci_text import *  # noqa: F403
