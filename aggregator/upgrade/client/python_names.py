"""The former path of a module."""

import sys

from aggregator.reporters import python_names

sys.modules[__name__] = python_names
