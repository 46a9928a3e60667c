"""The former path of a module."""

import sys

from aggregator.reporters.exec import main_process

sys.modules[__name__] = main_process
