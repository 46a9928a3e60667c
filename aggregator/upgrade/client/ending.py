"""The former path of a module."""

import sys

from aggregator.reporters import ending

sys.modules[__name__] = ending
