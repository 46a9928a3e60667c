"""The former path of a module."""

import sys

from aggregator.reporters.exec import witness

sys.modules[__name__] = witness
