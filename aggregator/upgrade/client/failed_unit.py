"""The former path of a module."""

import sys

from aggregator.reporters.units import failed_unit

sys.modules[__name__] = failed_unit
