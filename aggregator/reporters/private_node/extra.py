"""Tells whether the extra `light` is installed, without importing its packages."""

from importlib.util import find_spec


def has_light_extra() -> bool:
    return all(map(find_spec, ("trio", "msgspec", "noise", "cronsim", "hypercorn")))
