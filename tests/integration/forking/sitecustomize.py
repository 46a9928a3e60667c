"""The fork server of `tests.integration.forked_programs`. It loads the library, `exec` and `follow`, but not the node.

The library reads the stack and depends on how a program ends, so no frame or handler of a server may surround the
program. The server therefore forks while Python is still starting. Each fork returns from this module, and Python
then runs its script as usual. That script is `/dev/fd/255`, where the fork has put the compiled program.
"""

import faulthandler
import gc
import marshal
import os
import runpy
import sys
from importlib import import_module
from importlib.util import MAGIC_NUMBER

from aggregator.client import client
from aggregator.client.hosts.startup import load_library
from aggregator.redact.needles import _compile_needles
from tests.fork_server import compile_lazy_patterns, reopen_streams, serve

SCRIPT_DESCRIPTOR = 255
SCRATCH = os.getcwd()
PATIENT = runpy.run_path(os.path.join(os.path.dirname(__file__), "../patient/sitecustomize.py"))
REPORTERS = ("exec.options", "exec.command", "exec.verdict", "exec.check_in", "follow.command")


def preload():
    load_library()
    for name in REPORTERS:
        import_module(f"aggregator.reporters.{name}")
    compile_lazy_patterns()
    _compile_needles()
    gc.freeze()  # Otherwise each fork would copy all objects when it collects garbage.


def become(command, environment, directory):
    """`command` has the arguments of `python`."""
    os.chdir(directory)
    coerced = {"LC_CTYPE": os.environ["LC_CTYPE"]} if "LC_CTYPE" in os.environ else {}
    os.environ.clear()
    os.environ.update(coerced | environment)
    reopen_streams()
    folders = environment["PYTHONPATH"].split(os.pathsep)
    sys.path[:2] = folders
    if folders[0].endswith("/patient"):
        client.WAIT_SECONDS = PATIENT["WAIT_SECONDS"]
    if environment.get("PYTHONFAULTHANDLER"):
        faulthandler.enable()
    sys.orig_argv = [sys.executable, *command]
    with open(f"{SCRATCH}/{os.getpid()}", "wb") as script:
        os.unlink(script.name)
        script.write(MAGIC_NUMBER + bytes(12) + marshal.dumps(prepare_program(command)))
        os.dup2(script.fileno(), SCRIPT_DESCRIPTOR, inheritable=False)


def prepare_program(arguments):
    """Sets `sys.argv`, `sys.path` and `__file__` as Python does for these arguments, and returns the code to run."""
    match arguments:
        case ["-m", module, *rest]:
            sys.argv[:], folder = ["-m", *rest], os.getcwd()
            source, path = f"__import__('runpy')._run_module_as_main({module!r})", "<frozen runpy>"
        case ["-c", source, *rest]:
            sys.argv[:], folder, path = ["-c", *rest], "", "<string>"
        case _:
            path = sys.modules["__main__"].__file__ = os.path.abspath(arguments[0])
            sys.argv[:], folder = arguments, os.path.dirname(os.path.realpath(path))
            with open(path, "rb") as file:
                source = file.read()
    sys.path.insert(0, folder)
    return compile(source, path, "exec", dont_inherit=True)


become(**serve(preload))
