"""The temporary directory of a private node, and how the programs of its job find it.

They inherit only the path of the socket. `srun` also copies that variable to other hosts, where the directory does not
exist, and a background process may outlive the directory. Such programs report as if there were no private node.
"""

import os

SOCKET = "private-node.sock"
SPOOL = "spool"  # Reports wait here until the node has joined the fleet.
INVITATION = "invitation"
IN_USE = "in-use"  # The node creates this file before it takes its first report.


def is_private_socket(path: str) -> bool:
    return os.path.basename(path) == SOCKET


def has_private_node(socket: str) -> bool:
    """On another host, any account could create a directory with this name, so the owner matters."""
    try:
        return is_private_socket(socket) and os.lstat(os.path.dirname(socket)).st_uid in (
            0,
            os.geteuid(),
        )
    except OSError:
        return False


def find_private_spool(socket: str) -> str:
    """Return the spool of the private node with this socket, or an empty string if this process cannot use it."""
    is_usable = has_private_node(socket) and os.path.exists(socket)
    return os.path.join(os.path.dirname(socket), SPOOL) if is_usable else ""
