"""Imports the node once, and forks a process for each request of `tests.forked`. It ends with its standard input.

Its argument is the descriptor of a listening socket. A client passes its three standard streams, and sends the command
as a line of JSON. It gets two lines back: the process id, and later the exit status.
"""

import atexit
import functools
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
    "_colorize",
    "anyio._backends._trio",
    "multiaddr.codecs.cid",
    "multiaddr.codecs.uint16be",
    "node.app",
    "node.roles.full",
    "node.roles.light",
    "node.cluster.network.network",
    "node.github.repository",
    "libp2p.utils.connection_shutdown",
    "tests.github.server",
)
# Each module with such a part in its name is preloaded, too.
PRELOADED_PARTS = (
    ".cli.",
    "node.api.",
    "node.cluster.",
    "node.ops.",
    "aggregator.reporters.",
    "aggregator.output.",
)
# The garbage collector runs after this many new objects. With Python's 2,000, it slows the tests down.
YOUNG_OBJECTS = 50_000
CACHED_FUNCTION = type(functools.cache(print))


def preload():
    """Does once what each process would do on first use: imports, and compiling regular expressions."""
    gc.disable()
    for name in PRELOADED:
        importlib.import_module(name)
    for package in ("aggregator", "node"):
        for module in pkgutil.walk_packages(sys.modules[package].__path__, f"{package}."):
            if any(part in module.name for part in PRELOADED_PARTS) and not module.name.endswith(
                "__main__"
            ):
                importlib.import_module(module.name)
    from aggregator.base.steps import finish
    from aggregator.publishing import vocabulary
    from aggregator.records.record import ErrorRecord
    from aggregator.records.sample import redact_in_steps
    from aggregator.signature import sign
    from node.notify import chat

    for message in ("order 17 has no 'price' at https://shop/a?token=b", "order 17"):
        sign(finish(redact_in_steps(ErrorRecord(message=message), {})))
    vocabulary._load()
    chat._open("ntfy://127.0.0.1/errors")  # Apprise loads all its plugins for the first address.
    compile_lazy_patterns()
    gc.freeze()  # Otherwise each process would copy all objects when it collects garbage.
    gc.set_threshold(YOUNG_OBJECTS)
    gc.enable()


def compile_lazy_patterns():
    modules = [module for name, module in sys.modules.items() if name.startswith("aggregator.")]
    for value in [value for module in modules for value in vars(module).values()]:
        if isinstance(value, CACHED_FUNCTION) and value.__qualname__.startswith("lazy_pattern."):
            value()


def serve(prepare=lambda: None):
    """Returns only in a new process, with its command. `prepare` runs before the first request, if any comes."""
    connections = {}  # by the id of the process that each has asked for
    with socket.socket(fileno=int(sys.argv[1])) as listener:
        ended, ending = socket.socketpair()
        ending.setblocking(False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.set_wakeup_fd(ending.fileno(), warn_on_full_buffer=False)
        if sys.stdin not in select.select([sys.stdin, listener], [], [])[0]:
            prepare()
        while sys.stdin not in (ready := select.select([sys.stdin, listener, ended], [], [])[0]):
            if ended in ready:
                ended.recv(4096)
                report_ended(connections)
            if listener not in ready:
                continue
            connection, _ = listener.accept()
            if child := os.fork():
                connections[child] = connection
                continue
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            for inherited in (ended, ending, *connections.values()):
                inherited.close()
            return take_request(connection)
    os._exit(0)


def report_ended(connections):
    with suppress(ChildProcessError):
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:
            child, status = ended
            with connections.pop(child) as connection, suppress(OSError):  # The client may have left.
                connection.sendall(b"%d\n" % os.waitstatus_to_exitcode(status))


def take_request(connection):
    with connection, connection.makefile() as lines:
        for number, stream in enumerate(socket.recv_fds(connection, 1, 3)[1]):
            os.dup2(stream, number)
            os.close(stream)
        request = json.loads(lines.readline())
        if request.pop("new_session", False):
            os.setsid()
        if name := request.pop("namespace", ""):
            with open(f"/run/netns/{name}") as namespace:
                os.setns(namespace, os.CLONE_NEWNET)
        connection.sendall(b"%d\n" % os.getpid())
    return request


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
    become(**serve(preload))
