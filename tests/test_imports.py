"""Rules for imports: the layers of `aggregator`, the parts of `node`, and one folder for each library."""

import ast
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parent.parent

# A package imports only from its own layer and from those above it in this list.
LAYERS = (
    {"limits", "reason", "shapes", "text", "times", "steps", "upgrade"},
    {"redact", "output"},
    {"records", "counts", "state"},
    {"signature", "cluster", "github"},
    {"issues", "ci", "patterns", "schedules"},
    {"pulls", "probes", "search"},
    {"notify"},
)
PURE = {
    "__future__", "aggregator", "ast", "base64", "binascii", "bisect", "codecs",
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
    "github": "node/github/",
    "sqlite3": ("node/store/", "node/upgrade/"),
}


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
                if node.module in ("aggregator", "node")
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
        assert not [each for each in modules(name) if not within(each, PURE)], name


def test_domain_imports_only_lower_layers() -> None:
    for name in domain():
        own = name.split("/")[1].removesuffix(".py")
        level = next(number for number, layer in enumerate(LAYERS) if own in layer)
        allowed = set[str]().union(*LAYERS[: level + 1])
        used = {each.split(".")[1] for each in modules(name) if each.startswith("aggregator.")}
        assert used <= allowed | {"__version__"}, f"{name} imports {sorted(used - allowed)}"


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
        if name.startswith(FRONT_ENDS) or own == "__init__":
            continue
        allowed = FOR_ALL | ({"api", "web"} if own == "web" else SERVICES & {own})
        used = {each.split(".")[1] for each in modules(name) if each.startswith("node.")}
        if used - allowed:
            found[name] = used - allowed
    assert not found
