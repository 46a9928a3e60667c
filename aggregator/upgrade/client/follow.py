"""The former path of a module."""

import sys

from aggregator.reporters.follow import command

sys.modules[__name__] = command
