"""Finds the sources of installed and compiled files, whose paths differ from the paths in the repository."""

import re
from collections.abc import Collection

_INSTALLED = re.compile(r"^(?:.*/)?(?:site|dist)-packages/(?:[^/]+\.egg/)?(.+)")
# These directories hold copies or imitations of a package.
_COPIES = frozenset(
    {"test", "tests", "examples", "build", "vendor", "third_party", "site-packages", "node_modules"}
)
_OUTPUTS = frozenset({"dist", "build", "out", "lib"})
_FORMATS = frozenset(
    {"src", "cjs", "esm"}
)  # A compiler may add one of these below its output directory.
_EXTENSIONS = {"js": ("ts", "tsx", "js", "jsx"), "mjs": ("mts", "ts"), "cjs": ("cts", "ts")}


def read_package_path(file: str) -> str:
    """The path below `site-packages`, such as `shop/cart.py`. It is empty for any other file."""
    found = _INSTALLED.match(file.replace("\\", "/"))
    return found[1] if found else ""


def find_installed(file: str, paths: Collection[str]) -> list[str]:
    """The paths that end with the whole package path of a file in `site-packages`."""
    inner = read_package_path(file)
    roots = _find_roots(inner, paths) if inner else []
    # If `shop` is a package, then `shop/redis/client.py` is not the module `redis.client`.
    # Many projects have a stray `__init__.py` in their root or in `src`, which are no packages.
    return [root + inner for root in roots if root in ("", "src/") or f"{root}__init__.py" not in paths]


def find_uncompiled(file: str, paths: Collection[str]) -> list[str]:
    """The paths such as `src/cart.ts` from which a file such as `/app/dist/cart.js` may have been compiled."""
    stem, _, extension = file.replace("\\", "/").rpartition(".")
    parts = stem.split("/")
    if extension not in _EXTENSIONS or "node_modules" in parts:
        return []
    for at in (at for at, name in enumerate(parts[:-1]) if name in _OUTPUTS):
        above, below = parts[:at], parts[at + 1 :]
        if _select_project(f"{'/'.join(parts[at:])}.{extension}", above, paths):
            return []  # The repository has this very file, so its line can be linked.
        name = "/".join(below[1:] if below[0] in _FORMATS else below)
        sources = (f"src/{name}.{each}" for each in _EXTENSIONS[extension])
        if found := [path for source in sources for path in _select_project(source, above, paths)]:
            return found
        if parts[at] == "dist":
            break  # A directory such as `dist/lib` mirrors `src/lib`.
    return []


def _select_project(ending: str, above: list[str], paths: Collection[str]) -> list[str]:
    """The paths with this ending. The directories `above` the output may name one project of a monorepo."""
    roots = {root: root.split("/")[:-1] for root in _find_roots(ending, paths)}
    named = [root for root, names in roots.items() if names and above[-len(names) :] == names]
    # A file in `packages/api` does not come from `packages/web`.
    possible = [root for root, names in roots.items() if len(names) < 2 or names[-2:-1] != above[-2:-1]]
    return [root + ending for root in named or possible]


def _find_roots(ending: str, paths: Collection[str]) -> list[str]:
    """The directories that contain this relative path. Each is empty, or ends with a slash."""
    suffix = f"/{ending}"
    roots = (path.removesuffix(ending) for path in paths if path == ending or path.endswith(suffix))
    return [root for root in roots if _COPIES.isdisjoint(root.split("/"))]
