"""The former path of a module."""

import sys

from aggregator.reporters.exec import time_zone

sys.modules[__name__] = time_zone
