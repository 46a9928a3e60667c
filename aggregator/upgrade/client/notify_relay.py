"""The former path of a module."""

import sys

from aggregator.reporters.exec import notify_relay

sys.modules[__name__] = notify_relay
