"""The former path of a module."""

import sys

from aggregator.reporters.follow import journal_tail

sys.modules[__name__] = journal_tail
