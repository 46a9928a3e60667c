"""The former path of a module."""

import sys

from aggregator.reporters.units import runs

sys.modules[__name__] = runs
