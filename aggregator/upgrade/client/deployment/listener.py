"""The former path of a module."""

import sys

from aggregator.reporters.exec import listener

sys.modules[__name__] = listener
