"""The tables of moved modules and the alias files, with full names."""

from importlib import import_module
from pathlib import Path

OLD_PATHS = {
    f"{package}.{old}": [f"{package}.{each}" for each in new]
    for package in ("aggregator", "node")
    for old, new in import_module(f"{package}.upgrade.moved").MOVED.items()
}

_PACKAGE = Path(__file__).parents[2] / "aggregator"
# It maps the former path of each module that has left the library to its alias file.
ALIASES = {
    ".".join(("aggregator", *path.relative_to(top).with_suffix("").parts)): path
    for top in (_PACKAGE, _PACKAGE / "upgrade")
    for path in sorted((top / "client").rglob("*.py"))
    if path.read_text().startswith('"""The former path of a module.')
}
