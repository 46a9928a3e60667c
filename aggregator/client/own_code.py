"""Finds the program's own code among the installed packages.

A package is the program's own if it calls `install()`, if it was installed from a local directory, as by
`pip install .`, or if the program names it. conda also records a directory for the packages that it has built, so the
installer must be a known one. If a shared helper makes the call, its caller and its dependents are own code, too.
"""

from __future__ import annotations

import contextlib
import functools
import io
import os
import re
import sys

from aggregator.client.spares import SPARES, lacks_descriptor

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator

FOLDERS = ("site-packages", "dist-packages")
INSTALLERS = ("pip", "uv", "poetry")
LIBRARY = "error_aggregator"  # It is installed from a directory, too.
_REQUIREMENT = r"(?m)^Requires-Dist: *([\w.\-]++)(?!.*\bextra\b)"

_named: tuple[str, ...] = ()
calling_files: set[str] = set()  # These installed files have called `install()` or `watch()`.
_calling_packages: set[str] = set()
# If `pip install --target` has installed the program, this has the directory of each file that pip has put there.
targets: dict[str, str] = {}


def name_own_code(names: tuple[str, ...]) -> None:
    """Count these packages or distributions as the program's own from now on."""
    global _named
    if names != _named:
        _named = names
        _list_own_files.cache_clear()
        _is_installed_own.cache_clear()


@functools.cache  # A loop may call `watch()` again and again.
def add_calling_file(file: str) -> None:
    """Count the package and the distribution of this file as the program's own from now on."""
    if not split_installed(file)[0]:
        with contextlib.suppress(OSError):
            _find_target(file)
    root, path = split_installed(file)
    if root:
        calling_files.add(file)
        _calling_packages.add(_find_package(root, path))
        _list_own_files.cache_clear()
        _is_installed_own.cache_clear()


def _find_package(root: str, path: str) -> str:
    """Return the outermost regular package, or else the file itself. Dependencies may share a namespace package."""
    directory = f"{root}/"
    for name in path.split("/")[:-1]:
        directory += f"{name}/"
        if os.path.exists(f"{directory}__init__.py"):
            return directory
    return f"{root}/{path}"


def _find_target(file: str) -> None:
    """A directory of any name holds installed packages if a distribution in it lists the file."""
    for root in {os.path.abspath(each) for each in sys.path if type(each) is str}:
        if file.startswith(f"{root}/"):
            files = [each for metadata in _list_metadata(root) for each in _list_files(metadata)]
            if file.removeprefix(f"{root}/") in files:
                targets.update((f"{root}/{each}", root) for each in files)


def split_installed(file: str) -> tuple[str, str]:
    """Return the directory of installed packages, which is empty for other files, and the path below it."""
    ends = [file.rfind(f"{folder}/") + len(folder) for folder in FOLDERS if f"{folder}/" in file]
    root = file[: max(ends)] if ends else targets.get(file, "")
    return root, file[len(root) + 1 :] if root else file


def is_installed_own(file: str) -> bool:
    """Whether the file of a module is in a directory of installed packages, and yet belongs to the program."""
    try:
        return _is_installed_own(file)
    except OSError:
        return False


@functools.lru_cache(maxsize=4_096)
def _is_installed_own(file: str) -> bool:
    """A lack of descriptors is raised, because a cached wrong answer would rename all later errors."""
    root, path = split_installed(file)
    if not root:
        return False
    # The ending of `depot/scale.cpython-311-x86_64-linux-gnu.so` stays, because only the beginning is compared.
    module = f"{path.removesuffix('.py').replace('/', '.')}."
    if module.startswith("aggregator."):
        return False
    is_named = any(module.startswith(f"{name}.") for name in _named)
    return is_named or file.startswith(tuple(_calling_packages)) or path in _list_own_files(root)


@functools.lru_cache(maxsize=16)
def _list_own_files(root: str) -> frozenset[str]:
    """Files count, and not whole directories, because several distributions may share a namespace package."""
    named = set(map(_normalize, _named))
    calling = {path for folder, path in map(split_installed, tuple(calling_files)) if folder == root}
    with SPARES.lend():
        found = (
            (_normalize(os.path.basename(each).partition("-")[0]), each) for each in _list_metadata(root)
        )
        installed = [(name, metadata) for name, metadata in found if name != LIBRARY]
        callers = {
            name
            for name, metadata in installed
            if calling and calling.intersection(_list_files(metadata))
        }
        return frozenset(
            path
            for name, metadata in installed
            if name in named or name in callers or _is_local(metadata) or _requires(metadata, callers)
            for path in _list_files(metadata)
        )


def _requires(metadata: str, distributions: set[str]) -> bool:
    if not distributions:
        return False
    required = re.findall(_REQUIREMENT, _read(metadata, "METADATA").partition("\n\n")[0])
    return not distributions.isdisjoint(map(_normalize, required))


def _list_metadata(root: str) -> list[str]:
    with _skip_unreadable():
        return [os.path.join(root, entry) for entry in os.listdir(root) if entry.endswith(".dist-info")]
    return []


def _list_files(metadata: str) -> list[str]:
    paths = (line.partition(",")[0] for line in _read(metadata, "RECORD").splitlines())
    return [path for path in paths if path.endswith((".py", ".so"))]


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
