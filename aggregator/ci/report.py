"""The released name of `aggregator.issues.ci_report`."""

from aggregator.issues.ci_report import *  # noqa: F403
