"""The former path of a module."""

import sys

from aggregator.reporters import cursor

sys.modules[__name__] = cursor
