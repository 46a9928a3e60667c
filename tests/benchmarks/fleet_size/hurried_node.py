"""A node that waits only a second for its neighbours, and searches for expired data every second."""

import runpy

import node.roles.full
from aggregator.cluster.presence import FirstSync

if __name__ == "__main__":
    node.roles.full.EXPIRE_EVERY = FirstSync.ALONE = 1.0
    runpy.run_module("node", run_name="__main__")
