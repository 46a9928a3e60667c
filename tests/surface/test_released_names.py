"""Each public function, class and method of a release still imports from its module, and takes its old arguments.

Because we keep each such name for ever, a new function may be public only if another source file uses it.
"""

import ast
import inspect
import pkgutil
from functools import cache

import pytest

from tests.fleet.harness import ROOT
from tests.releases import unpack_release

# By release, the latest first: the names that no short wrapper can serve. The changelog names them. Never add one.
LOST = {
    "b5ec3891": set(),
    "ff07cd5c": set(),
    "191ed9f2": set(),
    "88f5eb57": set(),
    "bafb4c7a": set(),
    "df8b9c1c": set(),
    "31b6bb57": set(),
    "79bb5080": set(),
    "93f7d576": set(),
    "75eee831": set(),
    "ff54b3dc": set(),
    "2ad18035": set(),
    "1be830ec": set(),
    "16173490": set(),
    "0e419dd7": set(),
    "d7152da4": set(),
    "0a586b39": set(),
    "5bd978a9": set(),
    "acfd7ed7": set(),
    "4f0f8478": set(),
    "91f20e29": set(),
    "f9955710": set(),
    "849eca69": set(),
    "0fd6d517": set(),
    "7725e727": set(),
    "0065cf76": set(),
    "125679bd": {
        "aggregator.counts.catalog:summarise",
        "node.api.timeline:shares_of",
        "node.sandbox.check:ask",
        "node.sandbox.runner:check",
        *(
            f"node.sandbox.runner:Copy.{name}"
            for name in ("__init__", "load", "run", "run_one", "write", "files", "changes")
        ),
    },
}


def list_definitions(scope, prefix=""):
    for each in scope.body:
        name = getattr(each, "name", "_")
        if name == "__init__" or not name.startswith("_"):
            yield prefix + name, each
            if isinstance(each, ast.ClassDef):
                yield from list_definitions(each, f"{prefix}{name}.")


def takes_calls(function, old):
    """Tries the fewest and the most of the `old` arguments, by position and by name."""
    ordered = [each.arg for each in (*old.posonlyargs, *old.args)]
    keywords = [each.arg for each in old.kwonlyargs]
    required = [name for name, default in zip(keywords, old.kw_defaults, strict=True) if default is None]
    signature = inspect.signature(function)
    for names, more in ((ordered[: len(ordered) - len(old.defaults)], required), (ordered, keywords)):
        for split in (len(old.posonlyargs), len(names)):
            try:
                bound = signature.bind(*names[:split], **{name: name for name in names[split:] + more})
            except TypeError:
                return False
            if any(value != name for name, value in bound.arguments.items() if name in ordered):
                return False  # two arguments have changed places
    return True


def read_modules(source, pattern="**/*.py"):
    for path in source.glob(pattern):
        module = ".".join(path.relative_to(source).with_suffix("").parts).removesuffix(".__init__")
        yield module, path.read_text()


def parse_modules(source, pattern="**/*.py"):
    return ((module, ast.parse(text)) for module, text in read_modules(source, pattern))


def is_broken(name, old):
    try:
        found = pkgutil.resolve_name(name)
    except (ImportError, AttributeError):
        return True
    if inspect.ismodule(found):  # A new file hides the old name.
        return True
    function = getattr(found, "__func__", found)
    return hasattr(old, "args") and inspect.isfunction(function) and not takes_calls(function, old.args)


@cache
def check_module(module, text):
    """Returns the broken names. Most files are the same in several releases, so the result is cached."""
    definitions = list_definitions(ast.parse(text), f"{module}:")
    return [name for name, old in definitions if is_broken(name, old)]


def find_broken(source):
    for module, text in read_modules(source):
        if not module.startswith(
            "node.sandbox.inside."
        ):  # These modules patch the process that imports them.
            yield from check_module(module, text)


@pytest.mark.long
@pytest.mark.parametrize("release", LOST)
def test_released_functions_keep_their_names_and_arguments(release):
    assert set(find_broken(unpack_release(release))) == LOST[release]


def test_lost_name_and_changed_arguments_are_noticed(tmp_path):
    (tmp_path / "shutil.py").write_text(
        "def copy(src, dst): ...\n"
        "def vanished(): ...\n"
        "def move(dst, src): ...\n"
        "def copy2(source, dst): ...\n"
        "def copyfile(src, dst=None): ...\n"
    )
    assert list(find_broken(tmp_path)) == [
        f"shutil:{name}" for name in ("vanished", "move", "copy2", "copyfile")
    ]


def list_functions(tree):
    kinds = ast.FunctionDef | ast.AsyncFunctionDef
    return [each.name for each in tree.body if isinstance(each, kinds) and not each.name.startswith("_")]


def list_used_names(tree):
    """The names that a module imports, reads from another module, or has in a text, as the list of commands does."""
    for each in ast.walk(tree):
        if isinstance(each, ast.alias):
            yield each.name
        elif isinstance(each, ast.Attribute):
            yield each.attr
        elif isinstance(each, ast.Constant) and isinstance(each.value, str) and "." in each.value:
            yield each.value.rpartition(".")[2]


def find_needless(modules, released):
    """The new public functions that only their own module uses. A released function may have moved to another one."""
    old = {(module, name) for module, tree in released.items() for name in list_functions(tree)}
    new = {(module, name) for module, tree in modules.items() for name in list_functions(tree)}
    moved = {name for _, name in old - new}
    used = {module: set(list_used_names(tree)) for module, tree in modules.items()}
    return sorted(
        f"{module}:{name}"
        for module, name in new - old
        if name not in moved
        and not module.endswith(".upgrade.functions")  # It serves released names.
        and not any(name in names for other, names in used.items() if other != module)
    )


@pytest.mark.long
def test_new_function_is_public_only_if_another_source_file_uses_it():
    released = dict(parse_modules(unpack_release(next(iter(LOST)))))
    modules = dict([*parse_modules(ROOT, "aggregator/**/*.py"), *parse_modules(ROOT, "node/**/*.py")])
    assert find_needless(modules, released) == [], "begin their names with an underscore"


def test_needless_public_function_is_noticed():
    released = {"cart": ast.parse("def old(): ...\ndef moved(): ...")}
    modules = {
        "cart": ast.parse("def old(): ...\ndef shared(): ...\ndef local(): ...\ndef _own(): local()"),
        "shop": ast.parse("from cart import shared\ndef moved(): ..."),
    }
    assert find_needless(modules, released) == ["cart:local"]
