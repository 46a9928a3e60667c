"""Keeps released import paths, functions and methods working. It needs only the standard library.

`aggregator` and `node` each have a table of modules in `upgrade/moved.py`, and the functions that today's code no
longer uses in `upgrade/functions.py`. Both load only when a program asks for an old name.
"""

import sys
from collections.abc import Callable
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any, cast


def serve_old_paths() -> None:
    """A package calls this if modules have left it. The library must not, because it runs in users' programs."""
    if _FINDER not in sys.meta_path:
        sys.meta_path.append(_FINDER)


def serve_old_names(module: str, *functions: str) -> Callable[[str], object]:
    """The `__getattr__` of a module that has lost names: to the modules in the table, or to `functions.py`."""

    def find(name: str) -> object:
        if name in functions:
            return _load(module, name)
        own = sys.modules[module]
        if name == "__all__":
            parts = own, *map(import_module, _find_parts(module) or ())
            return [*functions, *(each for part in parts for each in vars(part) if each[0] != "_")]
        # `from package import file` asks here before it loads the file.
        if not name.startswith("_") and not PathFinder.find_spec(name, vars(own).get("__path__", [])):
            for part in map(import_module, _find_parts(module) or ()):
                if hasattr(part, name):
                    return getattr(part, name)
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    return find


class OldMethod:
    """`days_of = OldMethod()` in the class `History` stands for the function `history_days_of`."""

    def __set_name__(self, owner: type, name: str) -> None:
        self._place = owner.__module__, f"{owner.__name__.lower()}_{name}"

    def __get__(self, instance: object, owner: type | None = None) -> Callable[..., Any]:
        return _load(*self._place).__get__(instance, owner)


class _Finder:
    """Python asks it last, so only for paths without a file. An empty row stands for a package that is gone."""

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        parts = _find_parts(fullname)
        return None if parts is None else ModuleSpec(fullname, cast("Any", self), is_package=not parts)

    def create_module(self, spec: ModuleSpec) -> None:
        """Python's own empty module will do."""

    def exec_module(self, module: ModuleType) -> None:
        match _find_parts(module.__name__):
            case [moved]:
                sys.modules[module.__name__] = import_module(moved)
            case _:
                vars(module)["__getattr__"] = serve_old_names(module.__name__)


_FINDER = _Finder()


def _find_parts(module: str) -> list[str] | None:
    package, _, path = module.partition(".")
    if package not in ("aggregator", "node") or not path:
        return None
    parts = import_module(f"{package}.upgrade.moved").MOVED.get(path)
    return parts and [f"{package}.{each}" for each in parts]


def _load(module: str, name: str) -> Any:
    return getattr(import_module(f"{module.partition('.')[0]}.upgrade.functions"), name)
