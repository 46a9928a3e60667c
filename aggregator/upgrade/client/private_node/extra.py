"""The former path of a module."""

import sys

from aggregator.reporters.private_node import extra

sys.modules[__name__] = extra
