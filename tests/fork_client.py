"""Runs a module in the fork server on behalf of a shell script: `python -IS fork_client.py SOCKET MODULE ARGUMENT...`.

The module gets the streams, the environment and the directory of this process, but not its signals.
"""

import json
import os
import socket
import sys


def request_fork(address, command, environment, directory, streams, **options):
    """Returns a file with the server's two answers: the process id, and later the exit status.

    `options` may have `new_session`, and the name of a network `namespace`.
    """
    request = {"command": command, "environment": environment, "directory": directory, **options}
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(address)
        socket.send_fds(connection, [b"."], streams)
        connection.sendall(json.dumps(request).encode() + b"\n")
        return connection.makefile("rb", buffering=0)


if __name__ == "__main__":
    address, *command = sys.argv[1:]
    with request_fork(address, command, dict(os.environ), os.getcwd(), [0, 1, 2]) as answers:
        _, status = map(int, answers)
    sys.exit(status if status >= 0 else 128 - status)
