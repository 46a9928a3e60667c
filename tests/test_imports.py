"""Rules for imports: the layers of `aggregator`, the parts of `node`, and one folder for each library."""

import ast
import sys
from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from importlib import import_module
from pathlib import Path

ROOT = Path(__file__).parent.parent

# A package imports only from its own layer and from those above it in this list.
LAYERS = (
    {"limits", "reason", "shapes", "text", "times", "steps", "upgrade"},
    {"redact", "output"},
    {"records", "counts", "state"},
    {"signature", "cluster", "github"},
    {"ci", "patterns", "schedules"},
    {"issues"},
    {"pulls", "probes", "search"},
    {"notify"},
)
# These only keep released import paths working. They belong to no layer, because the product never imports them.
FORMER = {
    "aggregator.upgrade.ci_issue",
    "aggregator.upgrade.clues",
    "aggregator.upgrade.phases",
    "aggregator.upgrade.functions",
    "node.upgrade.functions",
}
PURE = {
    "__future__", "abc", "aggregator", "ast", "base64", "binascii", "bisect", "codecs",
    "collections", "configparser", "dataclasses",
    "difflib", "ruamel.yaml",
    "datetime", "enum", "fnmatch", "functools", "hashlib", "heapq", "hmac", "itertools", "json", "math", "msgspec",
    "re", "regex", "shlex", "statistics", "tomllib", "types", "typing", "unicodedata", "urllib.parse", "zlib",
    "cronsim", "zoneinfo",
}  # fmt: skip
CLIENT = ("aggregator/client/", "aggregator/__init__.py", "aggregator/__main__.py")
CLIENT_USES = {
    "aggregator.client",
    "aggregator.limits",
    "aggregator.output",
    "aggregator.redact",
    "aggregator.shapes",
    "aggregator.steps",
    "msgpack",
    "node.cli",
}

FOR_ALL = {"clock", "config", "context", "http_server", "identity", "patterns", "store", "upgrade"}
SERVICES = {"api", "cluster", "github", "ingest", "jobs", "notify", "sandbox"}
FRONT_ENDS = (
    "node/__main__.py",
    "node/app.py",
    "node/ports.py",
    "node/roles/",
    "node/cli/",
    "node/ops/",
)

OWNERS = {
    "libp2p": "node/cluster/network/",
    "multiaddr": "node/cluster/network/",
    "github": ("node/github/", "node/ci/actions.py", "node/ci/refs.py", "node/pulls/github/"),
    "sqlite3": ("node/store/", "node/upgrade/"),
}


@cache
def modules(name: str) -> set[str]:
    """The modules that a file imports at run time, including imports within functions."""
    found = set[str]()
    for node in executed(ast.parse((ROOT / name).read_text())):
        if isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and node.module:
            found |= {
                f"{node.module}.{alias.name}"
                for alias in node.names
                if node.module in ("aggregator", "node") or f"{node.module}.{alias.name}" in FORMER
            }
            found |= {node.module} - {"aggregator", "node"}
    return found


def executed(node: ast.AST) -> Iterator[ast.AST]:
    """All syntax nodes below `node`, except imports for the type checker only."""
    for child in ast.iter_child_nodes(node):
        if not (isinstance(child, ast.If) and ast.unparse(child.test) == "TYPE_CHECKING"):
            yield child
            yield from executed(child)


def files(package: str) -> list[str]:
    return sorted(str(path.relative_to(ROOT)) for path in (ROOT / package).rglob("*.py"))


def within(module: str, packages: set[str]) -> bool:
    return any(module == each or module.startswith(f"{each}.") for each in packages)


def domain() -> list[str]:
    return [name for name in files("aggregator") if not name.startswith(CLIENT)]


def test_domain_uses_no_io_clock_or_event_loop() -> None:
    for name in domain():
        allowed = PURE | {"importlib", "sys"} if name == "aggregator/upgrade/names.py" else PURE
        assert not [each for each in modules(name) if not within(each, allowed)], name


def is_former(name: str) -> bool:
    return within(name.removesuffix(".py").replace("/", "."), FORMER)


def uses() -> Iterator[tuple[str, str, set[str]]]:
    """Each file of the domain, its package, and the other packages that it imports."""
    for name in domain():
        if not is_former(name):
            own = name.split("/")[1].removesuffix(".py")
            used = {each.split(".")[1] for each in modules(name) if each.startswith("aggregator.")}
            yield name, own, used - {own, "__version__"}


def test_domain_imports_only_lower_layers() -> None:
    for name, own, used in uses():
        level = next(number for number, layer in enumerate(LAYERS) if own in layer)
        allowed = set[str]().union(*LAYERS[: level + 1])
        assert used <= allowed, f"{name} imports {sorted(used - allowed)}"


def test_packages_of_the_domain_form_no_circle() -> None:
    packages = TopologicalSorter[str]()
    for _, own, used in uses():
        packages.add(own, *used)
    packages.prepare()  # its error names the circle


def test_product_imports_no_former_path() -> None:
    for name in files("aggregator") + files("node"):
        assert is_former(name) or not modules(name) & FORMER, name


def test_former_paths_can_be_imported() -> None:
    for module in FORMER:
        import_module(module)


def test_client_imports_only_the_standard_library() -> None:
    for name in files("aggregator"):
        if name.startswith((*CLIENT, "aggregator/output/")):
            foreign = {
                each for each in modules(name) if each.split(".")[0] not in sys.stdlib_module_names
            }
            foreign -= {"aggregator", "aggregator.__version__"}
            assert not [each for each in foreign if not within(each, CLIENT_USES)], name


def test_each_library_is_used_only_in_its_folder() -> None:
    for name in files("aggregator") + files("node"):
        for module in modules(name):
            owner = OWNERS.get(module.split(".")[0])
            assert owner is None or name.startswith(owner), f"{name}: {module} belongs to {owner}"


def test_services_of_the_node_do_not_import_each_other() -> None:
    found: dict[str, set[str]] = {}
    for name in files("node"):
        own = name.split("/")[1].removesuffix(".py")
        if name.startswith(FRONT_ENDS) or own == "__init__" or is_former(name):
            continue
        allowed = FOR_ALL | ({"api", "web"} if own == "web" else SERVICES & {own})
        used = {each.split(".")[1] for each in modules(name) if each.startswith("node.")}
        if used - allowed:
            found[name] = used - allowed
    assert not found
