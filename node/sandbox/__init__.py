"""Checks a fix where it can do no harm: without the node's files, its user and its environment.

`start` opens a sandbox, of systemd or of bubblewrap. `runner` is the program that runs inside.
`steps` tells it what to do, through a `connection`. `toolbox` keeps the coding agent's environment.
`network` is the sandbox's only way out.

This folder belongs to fixes, and stands apart because a unit starts `runner` by its name. Begin with `check`.
"""

from node.sandbox.check import check, read_checkout, why_not
from node.sandbox.network.gateway import Network
from node.sandbox.start import LIMITS, Limits, SandboxError

__all__ = ["LIMITS", "Limits", "Network", "SandboxError", "check", "read_checkout", "why_not"]
