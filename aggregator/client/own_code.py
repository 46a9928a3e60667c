"""Finds the program's own code among the installed packages.

A package is the program's own if it was installed from a local directory, as by `pip install .`, or if the program
names it. conda also records a directory for the packages that it has built, so the installer must be a known one.
"""

from __future__ import annotations

import contextlib
import functools
import io
import os
import re

from aggregator.client.spares import SPARES, lacks_descriptor

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator

FOLDERS = ("site-packages", "dist-packages")
INSTALLERS = ("pip", "uv", "poetry")
LIBRARY = "error_aggregator"  # It is installed from a directory, too.

_named: tuple[str, ...] = ()


def name_own_code(names: tuple[str, ...]) -> None:
    """Count these packages or distributions as the program's own from now on."""
    global _named
    if names != _named:
        _named = names
        _list_own_files.cache_clear()
        _is_installed_own.cache_clear()


def is_installed_own(file: str) -> bool:
    """Whether the file of a module is in a directory of installed packages, and yet belongs to the program."""
    try:
        return _is_installed_own(file)
    except OSError:
        return False


@functools.lru_cache(maxsize=4_096)
def _is_installed_own(file: str) -> bool:
    """A lack of descriptors is raised, because a cached wrong answer would rename all later errors."""
    ends = [file.rfind(f"{folder}/") + len(folder) for folder in FOLDERS if f"{folder}/" in file]
    if not ends:
        return False
    root, path = file[: max(ends)], file[max(ends) + 1 :]
    # The ending of `depot/scale.cpython-311-x86_64-linux-gnu.so` stays, because only the beginning is compared.
    module = f"{path.removesuffix('.py').replace('/', '.')}."
    if module.startswith("aggregator."):
        return False
    return any(module.startswith(f"{name}.") for name in _named) or path in _list_own_files(root)


@functools.lru_cache(maxsize=16)
def _list_own_files(root: str) -> frozenset[str]:
    """Files count, and not whole directories, because several distributions may share a namespace package."""
    files: set[str] = set()
    named = set(map(_normalize, _named))
    with SPARES.lend(), _skip_unreadable():
        for entry in os.listdir(root):
            name, metadata = _normalize(entry.partition("-")[0]), os.path.join(root, entry)
            if (
                entry.endswith(".dist-info")
                and name != LIBRARY
                and (name in named or _is_local(metadata))
            ):
                paths = (line.partition(",")[0] for line in _read(metadata, "RECORD").splitlines())
                files.update(path for path in paths if path.endswith((".py", ".so")))
    return frozenset(files)


def _is_local(metadata: str) -> bool:
    is_directory = '"dir_info"' in _read(metadata, "direct_url.json")
    return is_directory and _read(metadata, "INSTALLER").lower().partition(" ")[0].strip() in INSTALLERS


def _normalize(name: str) -> str:
    return re.sub(r"[-_.]+", "_", name).lower()


def _read(folder: str, name: str) -> str:
    path = os.path.join(folder, name)
    # Temporal's sandbox forbids the built-in `open` while a workflow runs.
    with _skip_unreadable(), io.open(path, encoding="utf-8", errors="replace") as file:  # noqa: UP020
        return file.read()
    return ""


@contextlib.contextmanager
def _skip_unreadable() -> Generator[None]:
    try:
        yield
    except OSError as error:
        if lacks_descriptor(error):
            raise
