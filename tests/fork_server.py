"""Imports the node once, and forks a process for each request of `tests.forked`. It ends with its standard input.

Its argument is the descriptor of a listening socket. A client passes its three standard streams, and sends the command
as a line of JSON. It gets two lines back: the process id, and later the exit status.
"""

import atexit
import gc
import importlib
import json
import os
import pkgutil
import runpy
import select
import signal
import socket
import sys
import threading
from contextlib import suppress

from tests.isolation import hide_installation

PRELOADED = (
    "node.roles.full",
    "node.roles.light",
    "node.cluster.network.network",
    "node.github.repository",
    "tests.github.server",
)


def preload():
    """Does once what each process would do on first use: imports, and compiling the expressions that name an error."""
    for name in PRELOADED:
        importlib.import_module(name)
    from aggregator.base.steps import finish
    from aggregator.records.record import ErrorRecord
    from aggregator.records.sample import redact_in_steps
    from aggregator.signature import sign

    for module in pkgutil.walk_packages(sys.modules["node"].__path__, "node."):
        if ".cli." in module.name and not module.name.endswith("__main__"):
            importlib.import_module(module.name)
    for message in ("order 17 has no 'price' at https://shop/a?token=b", "order 17"):
        sign(finish(redact_in_steps(ErrorRecord(message=message), {})))
    gc.freeze()  # or each process would copy all objects when it collects garbage


def serve():
    """Returns only in a new process, with its command."""
    signal.signal(signal.SIGCHLD, reap_children)
    with socket.socket(fileno=int(sys.argv[1])) as listener:
        while sys.stdin not in select.select([sys.stdin, listener], [], [])[0]:
            connection, _ = listener.accept()
            if not os.fork():
                listener.close()
                return supervise(connection)
            connection.close()
    os._exit(0)


def reap_children(*_):
    """Ignoring SIGCHLD would also reap them, but would discard the CPU times that `tests.costs` reads."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def supervise(connection):
    """Only a parent learns an exit status, so each process has one that does nothing else."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    streams = socket.recv_fds(connection, 1, 3)[1]
    with connection, connection.makefile() as lines:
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


def become(command, environment, directory):
    module, *arguments = command
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(environment)
    sys.argv[1:] = arguments
    reopen_streams()
    for folder in environment.get("PYTHONPATH", "").split(os.pathsep):
        if os.path.exists(customize := os.path.join(folder, "sitecustomize.py")):
            runpy.run_path(customize)
    try:
        runpy.run_module(module, run_name="__main__", alter_sys=True)
    except SystemExit as end:
        if not isinstance(end.code, int | None):
            print(end.code, file=sys.stderr)
            exit_quickly(1)
        exit_quickly(end.code or 0)
    exit_quickly(0)


def reopen_streams():
    """The server's stream objects remember what kind of file they had, such as one that can seek."""
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        inherited = getattr(sys, name)
        stream = open(number, inherited.mode, errors=inherited.errors, closefd=False)  # noqa: SIM115
        stream.reconfigure(line_buffering=name == "stderr" or stream.isatty())
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)


def exit_quickly(status):
    """Ends as Python does, but frees no objects. Freeing copies the shared memory, and costs more than a command."""
    threading._shutdown()
    atexit._run_exitfuncs()
    try:
        sys.stdout.flush()
        sys.stderr.flush()
    except OSError, ValueError:
        sys.exit(status)
    os._exit(status)


if __name__ == "__main__":
    hide_installation()
    preload()
    become(**serve())
