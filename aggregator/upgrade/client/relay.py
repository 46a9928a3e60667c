"""The former path of a module."""

import sys

from aggregator.reporters.exec import relay

sys.modules[__name__] = relay
