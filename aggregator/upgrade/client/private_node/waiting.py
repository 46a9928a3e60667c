"""The former path of a module."""

import sys

from aggregator.reporters.private_node import waiting

sys.modules[__name__] = waiting
