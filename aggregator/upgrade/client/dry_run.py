"""The former path of a module."""

import sys

from aggregator.reporters.follow import dry_run

sys.modules[__name__] = dry_run
