"""Serves released functions and methods that today's code no longer uses.

Their code is in `upgrade/functions.py` of their package, and loads only when a program asks for one of them.
"""

from collections.abc import Callable
from importlib import import_module
from typing import Any


def serve_old_names(module: str, *names: str) -> Callable[[str], object]:
    """The `__getattr__` of the module that has released these names."""

    def find(name: str) -> object:
        if name not in names:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        return _load(module, name)

    return find


class OldMethod:
    """`days_of = OldMethod()` in the class `History` stands for the function `history_days_of`."""

    def __set_name__(self, owner: type, name: str) -> None:
        self._place = owner.__module__, f"{owner.__name__.lower()}_{name}"

    def __get__(self, instance: object, owner: type | None = None) -> Callable[..., Any]:
        return _load(*self._place).__get__(instance, owner)


def _load(module: str, name: str) -> Any:
    return getattr(import_module(f"{module.partition('.')[0]}.upgrade.functions"), name)
