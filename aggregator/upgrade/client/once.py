"""The former path of a module."""

import sys

from aggregator.reporters.units import once

sys.modules[__name__] = once
