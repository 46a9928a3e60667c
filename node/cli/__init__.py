"""The command line. Begin with `app`, which lists the verbs, and `command`, which runs one.

The folders have the verbs by topic. `report` and `namer` stay here, because `exec` and `follow` load them.
"""

from node.cli.app import main

__all__ = ["main"]
