"""The released name of `aggregator.issues.kinds.job`."""

from aggregator.issues.phases import JobIssue as JobIssue
