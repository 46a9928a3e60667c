"""The tables of moved modules, with full names."""

from importlib import import_module

OLD_PATHS = {
    f"{package}.{old}": [f"{package}.{each}" for each in new]
    for package in ("aggregator", "node")
    for old, new in import_module(f"{package}.upgrade.moved").MOVED.items()
}
