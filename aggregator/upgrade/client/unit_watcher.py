"""The former path of a module. The units that earlier releases have installed start it by this name."""

import sys

from aggregator.reporters.units import watcher

if __name__ == "__main__":
    watcher.main()
else:
    sys.modules[__name__] = watcher
