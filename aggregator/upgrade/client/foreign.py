"""The former path of a module."""

import sys

from aggregator.reporters import foreign

sys.modules[__name__] = foreign
