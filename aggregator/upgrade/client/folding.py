"""The former path of a module."""

import sys

from aggregator.reporters.follow import folding

sys.modules[__name__] = folding
