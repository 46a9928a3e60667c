"""The former path of a module."""

import sys

from aggregator.reporters.private_node import invitation

sys.modules[__name__] = invitation
