"""A real node that reports a missed run of a job at once."""

import runpy

from node.tasks import misses

if __name__ == "__main__":
    misses.PATIENCE, misses.LOOK = 0, 0.1
    runpy.run_module("node", run_name="__main__")
