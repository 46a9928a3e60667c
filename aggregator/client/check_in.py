"""The former path of a module. A running `exec` of an earlier release looks for it in this folder."""

import sys

from aggregator.reporters.exec import check_in

sys.modules[__name__] = check_in
