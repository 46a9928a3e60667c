"""The former path of a module."""

import sys

from aggregator.reporters.private_node import process

sys.modules[__name__] = process
