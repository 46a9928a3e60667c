"""The former path of a module."""

import sys

from aggregator.reporters.follow import boot_faults

sys.modules[__name__] = boot_faults
