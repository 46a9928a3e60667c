"""Imports the node once, and forks a process for each request of `tests.forked`. It ends with its standard input.

A request passes four descriptors: a connection, and the three standard streams. The connection brings the command as a
line of JSON. It gets two lines back: the process id, and later the exit status.
"""

import gc
import importlib
import json
import os
import runpy
import signal
import socket
import sys

PRELOADED = (
    "node.roles.full",
    "node.roles.light",
    "node.cluster.network.network",
    "node.github.repository",
    "node.cli.app",
    "node.cli.command",
)


def serve():
    """Returns only in a new process, with its command."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(fileno=os.dup(0)) as requests:
        while descriptors := socket.recv_fds(requests, 1, 4)[1]:
            if not os.fork():
                requests.close()
                return supervise(*descriptors)
            for each in descriptors:
                os.close(each)
    os._exit(0)


def supervise(descriptor, *streams):
    """Only a parent learns an exit status, so each process has one that does nothing else."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    with socket.socket(fileno=descriptor) as connection, connection.makefile() as lines:
        command = json.loads(lines.readline())
        child = os.fork()
        for number, stream in enumerate(streams):
            if not child:
                os.dup2(stream, number)
            os.close(stream)
        if not child:
            return command
        try:
            connection.sendall(b"%d\n" % child)
            connection.sendall(b"%d\n" % os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
        finally:
            os._exit(0)


def become(module, arguments, environment, directory):
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(environment)
    sys.argv[1:] = arguments
    runpy.run_module(module, run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    for name in PRELOADED:
        importlib.import_module(name)
    gc.freeze()  # or each process would copy all objects when it collects garbage
    become(**serve())
