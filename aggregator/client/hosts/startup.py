"""Loads the whole library, and creates the client of this process.

Nothing may be imported after `install()`. If the program forks while one of its threads imports a module, the child
inherits the lock of that module and waits for it for ever. A deployment may also delete our files at any time.
"""

import contextlib
from importlib import import_module

from aggregator.client.client import Client
from aggregator.client.connection import choose_codec
from aggregator.client.hosts.gunicorn import Gunicorn
from aggregator.client.settings import Settings

# `aggregator` imports these modules when the program first uses `expect_progress` or `watch`.
_PUBLIC_MODULES = ("aggregator.client.progress", "aggregator.client.watch")
# The standard library imports these modules on demand, to find the home directory and to read source files.
_STANDARD_MODULES = (
    "pwd",
    "tokenize",
    "encodings.ascii",
    "encodings.cp1252",
    "encodings.latin_1",
    "encodings.utf_8_sig",
)


def load_library() -> None:
    for name in (*_PUBLIC_MODULES, *_STANDARD_MODULES):
        with contextlib.suppress(ImportError):  # A frozen program may omit a module that it never uses.
            import_module(name)
    choose_codec()


def start_client(settings: Settings) -> Client:
    load_library()
    client = Client(settings)
    client.hooks.hook_on_import("gunicorn.arbiter", Gunicorn(client).hook)
    return client
