"""The former path of a module."""

import sys

from aggregator.reporters.private_node import leftovers

sys.modules[__name__] = leftovers
