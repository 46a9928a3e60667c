"""Finds the versions of the packages that an error passed through, and of their direct requirements.

`importlib.metadata` can take more than a second, because it reads the metadata of every installed package. The name of
a directory such as `pyyaml-6.0.2.dist-info` already has the version. So this module lists these names once, and reads
`METADATA` only for the packages of an error. It runs in the sender thread.

Editable installations have no version. A package that is upgraded while the program runs may show its new version.
"""

from __future__ import annotations

import os
import re
import sys
import time
from functools import lru_cache
from itertools import islice

from aggregator.client.build import OWN_FILES
from aggregator.redact.shapes import lazy_pattern

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from aggregator.client.capture import Capture

    Distribution = tuple[str, str, str]  # name, version, and the directory of its metadata

VERSIONS = 30  # per record
FILES = 200  # per record; the innermost files count
FILE_BYTES = 4 * 1024 * 1024
SEARCH_SECONDS = 1.0  # The search for the distribution of one package gives up after this time.

_INSTALLED_FILE = lazy_pattern(r"(.*/(?:site|dist)-packages)/")
_METADATA_DIRECTORY = lazy_pattern(r"([\w.]+)-(\d[\w.+!]*?)(?:-py[\d.]+)?\.(?:dist|egg)-info")
_REQUIREMENT = lazy_pattern(r"(?m)^Requires-Dist: *([\w.\-]+)(.*)")
_PRINTED_FRAME = lazy_pattern(r'[ |]{2,80}File "(/[^"]{1,1024})", line ')
_PRINTED_IMPORT_ERROR = lazy_pattern(r"[ |]{0,80}(?:Import|ModuleNotFound|Attribute)Error: ")
# These expressions find what an error such as "cannot import name 'a' from 'b' (/c/b.py)" is about.
_NAMED_MODULE = lazy_pattern(r"(?:module named|module|from) '(\w[\w.]{0,200})'")
_NAMED_FILE = lazy_pattern(r"(?<![^ (])/[^():]{1,1024}\.(?:py|so)\b")


def find_versions(capture: Capture) -> dict[str, str]:
    """Return versions by the name of their distribution, beginning with the innermost package."""
    if capture.chain:
        files = [frame[0].co_filename for each in capture.chain for frame in reversed(each.frames)]
        messages = [
            each.message
            for each in capture.chain
            if issubclass(each.type, (ImportError, AttributeError))
        ]
        search_path = sys.path
    elif capture.stack_trace:
        lines = capture.stack_trace[::-1]
        files = [frame[1] for frame in map(_PRINTED_FRAME().match, lines) if frame]
        messages = list(filter(_PRINTED_IMPORT_ERROR().match, lines))
        # The traceback may come from another virtual environment, which shares only this variable with us.
        search_path = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    else:
        return {}
    modules: list[str] = []
    for message in messages:
        modules += _NAMED_MODULE().findall(message)[:2]
        files[:0] = _NAMED_FILE().findall(message)[:2]
    return _collect_versions(tuple(dict.fromkeys(files))[:FILES], tuple(modules), tuple(search_path))


@lru_cache(maxsize=128)
def _collect_versions(
    files: tuple[str, ...], modules: tuple[str, ...], search_path: tuple[object, ...]
) -> dict[str, str]:
    roots = [os.path.abspath(each) for each in search_path if isinstance(each, str) and each]
    places = [place for file in files if (place := _split_file(file, roots))]
    roots = list(dict.fromkeys([*roots, *(root for root, _ in places)]))
    places[:0] = [(root, module.replace(".", "/")) for module in modules for root in roots]
    packages = dict.fromkeys((root, _find_package(root, path)) for root, path in places)
    involved = [found for root, package in packages if package and (found := _find_owner(root, package))]
    required = (found for each in involved for found in _find_requirements(each, roots))
    versions: dict[str, str] = {}
    for name, version, _ in (*involved, *required):
        versions.setdefault(name, version)
    return dict(islice(versions.items(), VERSIONS))


def _split_file(file: str, roots: Sequence[str]) -> tuple[str, str] | None:
    """Return the directory into which a file may have been installed, and its path in that directory."""
    if file.startswith(OWN_FILES):
        return None
    candidates = [root for root in roots if file.startswith(f"{root}/")]
    if installed := _INSTALLED_FILE().match(file):
        candidates.append(installed[1])
    root = max(candidates, key=len, default="")
    return (root, file[len(root) + 1 :]) if root else None


def _find_package(root: str, path: str) -> str:
    """Return the outermost package or module in a path. A namespace such as `google` is not a package."""
    if not _list_distributions(root):
        return ""
    parts = path.partition(".")[0].split("/")
    for length in range(1, len(parts) + 1):
        package = "/".join(parts[:length])
        if any(os.path.isfile(f"{root}/{package}{ending}") for ending in ("/__init__.py", ".py")):
            return package
    return path if os.path.isfile(f"{root}/{path}") else ""


@lru_cache(maxsize=512)
def _find_owner(root: str, package: str) -> Distribution | None:
    """Return the distribution that has installed a package, such as PyYAML for `yaml`."""
    distributions = _list_distributions(root)
    if namesake := distributions.get(_normalize(package)):
        return namesake
    last_name = _normalize(package.rpartition("/")[2])
    deadline = time.monotonic() + SEARCH_SECONDS
    for name in sorted(distributions, key=lambda name: last_name not in name):
        if _has_installed(distributions[name][2], package):
            return distributions[name]
        if time.monotonic() > deadline:
            break
    return None


def _has_installed(metadata: str, package: str) -> bool:
    """The short list of top-level names rules out most distributions, so their long list of files is not read."""
    top_level = _read(f"{metadata}/top_level.txt").split()
    if top_level and package.partition("/")[0].partition(".")[0] not in top_level:
        return False
    files = "\n" + _read(f"{metadata}/RECORD")
    if files == "\n":  # Debian removes the list of files.
        return package in top_level
    return any(f"\n{package}{ending}," in files for ending in ("/__init__.py", ".py", ""))


def _find_requirements(distribution: Distribution, roots: Sequence[str]) -> Iterator[Distribution]:
    for name in _read_requirements(distribution[2]):
        installed = (_list_distributions(root).get(name) for root in roots)
        yield from islice(filter(None, installed), 1)


@lru_cache(maxsize=512)
def _read_requirements(metadata: str) -> tuple[str, ...]:
    """The requirements of extras are left out, because most of them are tools for developers."""
    headers = _read(f"{metadata}/METADATA").partition("\n\n")[0]
    requirements = _REQUIREMENT().findall(headers)
    return tuple(
        _normalize(name) for name, rest in requirements if "extra" not in rest.partition(";")[2]
    )


@lru_cache(maxsize=128)
def _list_distributions(root: str) -> dict[str, Distribution]:
    """A passing failure, such as a lack of descriptors, is raised, so that it is not cached."""
    try:
        with os.scandir(root) as entries:
            names = [entry.name for entry in entries if entry.name.endswith("-info")]
    except FileNotFoundError, NotADirectoryError, PermissionError:
        return {}
    distributions: dict[str, Distribution] = {}
    for found in filter(None, map(_METADATA_DIRECTORY().fullmatch, sorted(names))):
        name = _normalize(found[1])
        distributions[name] = name, found[2], f"{root}/{found[0]}"
    return distributions


def _normalize(name: str) -> str:
    return re.sub(r"[-_./]+", "-", name).lower()


def _read(path: str) -> str:
    """The path may come from the output of a program, so only an ordinary file is opened."""
    if not (os.path.isfile(path) and os.access(path, os.R_OK)):
        return ""
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read(FILE_BYTES)
