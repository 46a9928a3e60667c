"""The former path of a module."""

import sys

from aggregator.reporters.follow import excerpt

sys.modules[__name__] = excerpt
