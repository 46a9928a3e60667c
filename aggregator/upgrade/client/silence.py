"""The former path of a module."""

import sys

from aggregator.reporters.exec import silence

sys.modules[__name__] = silence
