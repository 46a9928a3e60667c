"""The former path of a module."""

import sys

from aggregator.reporters.exec import container

sys.modules[__name__] = container
