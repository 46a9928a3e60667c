"""Each public function, class and method of a release still imports from its module, and takes its old arguments."""

import ast
import inspect
import pkgutil

import pytest

from tests.fleet.machines import unpack_release

# By release: the names that no short wrapper can serve. The changelog names them. Never add one.
LOST = {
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


def find_broken(source):
    for path in source.rglob("*.py"):
        module = ".".join(path.relative_to(source).with_suffix("").parts).removesuffix(".__init__")
        if module.startswith("node.sandbox.inside."):  # these patch the process that imports them
            continue
        for name, old in list_definitions(ast.parse(path.read_text())):
            try:
                found = pkgutil.resolve_name(f"{module}:{name}")
            except (ImportError, AttributeError):
                yield f"{module}:{name}"
                continue
            if inspect.ismodule(found):  # a new file hides it
                yield f"{module}:{name}"
            function = getattr(found, "__func__", found)
            if (
                hasattr(old, "args")
                and inspect.isfunction(function)
                and not takes_calls(function, old.args)
            ):
                yield f"{module}:{name}"


@pytest.mark.long
@pytest.mark.parametrize("release", LOST)
def test_released_functions_keep_their_names_and_arguments(release, tmp_path):
    assert set(find_broken(unpack_release(release, tmp_path / "source"))) == LOST[release]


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
