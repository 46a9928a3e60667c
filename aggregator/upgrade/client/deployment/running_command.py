"""The former path of a module."""

import sys

from aggregator.reporters.exec import running_command

sys.modules[__name__] = running_command
