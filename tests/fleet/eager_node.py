"""A real node that looks for comments and for changes of pull requests every second, instead of every 30 seconds."""

import runpy

from node.pulls.tasks import service
from node.tasks import comments

if __name__ == "__main__":
    service.EVERY = comments.EVERY = 1.0
    runpy.run_module("node", run_name="__main__")
