"""The former path of a module."""

import sys

from aggregator.reporters.exec import command

sys.modules[__name__] = command
