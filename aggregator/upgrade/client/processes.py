"""The former path of a module."""

import sys

from aggregator.reporters.exec import processes

sys.modules[__name__] = processes
