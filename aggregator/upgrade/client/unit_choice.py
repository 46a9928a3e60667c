"""The former path of a module."""

import sys

from aggregator.reporters.units import choice

sys.modules[__name__] = choice
