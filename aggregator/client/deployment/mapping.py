"""Keeps a file open, and thus locked, without a descriptor.

Daemons close all descriptors and then reuse their numbers. A memory mapping survives that, and forked children inherit
it. But before Python 3.13, the module `mmap` keeps a descriptor and closes it later, when that number may belong to a
file of the program. So this module calls the C library. It uses `_ctypes`, because `ctypes` takes 2 ms more to import.
"""

from __future__ import annotations

import contextlib
import mmap

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

_MAP_FAILED = -1


def _load_functions() -> dict[str, Any]:
    with contextlib.suppress(Exception):  # A small or statically linked Python may lack them.
        import _ctypes

        native: Any = _ctypes
        long = type("Long", (native._SimpleCData,), {"_type_": "l"})
        signature = {"_flags_": native.FUNCFLAG_CDECL, "_restype_": long}
        functions: dict[str, Any] = {}
        for name, arguments in (("mmap", 6), ("munmap", 2)):
            prototype = type(name, (native.CFuncPtr,), {**signature, "_argtypes_": (long,) * arguments})
            functions[name] = prototype(native.dlsym(native.dlopen(None), name))
        return functions
    return {}


_FUNCTIONS = _load_functions()
CAN_MAP = bool(_FUNCTIONS)


def map_file(fd: int) -> int:
    """Return the address of the mapping. The caller may then close `fd`. Raises `OSError`."""
    address = _FUNCTIONS["mmap"](0, 1, mmap.PROT_READ, mmap.MAP_PRIVATE, fd, 0)
    if address == _MAP_FAILED:
        raise OSError("the file system cannot map files")
    return address


def unmap_file(address: int) -> None:
    _FUNCTIONS["munmap"](address, 1)
