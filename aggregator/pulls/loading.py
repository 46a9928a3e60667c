"""Load the file that crashed, and judge what that proves about a package."""

import re
from collections.abc import Mapping
from enum import IntEnum
from shlex import quote

from aggregator.pulls.fix import Checked, Load, folders_above, script
from aggregator.redact import redact_strictly
from aggregator.text import truncate

_ERROR = re.compile(r"^[\w.]{0,200}(?:Error|Exception|Configured|Ready)\b.*", re.MULTILINE)
_LACKS_NAME = re.compile(
    r"^(?:ImportError|AttributeError: module|ModuleNotFoundError)|is not a (?:function|constructor)|Cannot find"
    r"|ERR_REQUIRE_ESM|ERR_PACKAGE_PATH_NOT_EXPORTED|does not provide an export|Named export"
)
_WRONG_USE = re.compile(r"(?:Type|Attribute|Import|Syntax|Reference|Removed\w{1,40}|User)Error")
_TSX = '"$TMPDIR/tsx"'
# The program may start a server or a timer, so the loader ends it.
_IMPORT = (
    "Error.stackTraceLimit = 50; import(require('url').pathToFileURL(process.env.FILE))"
    ".then(() => process.exit(0), error => { console.error(error.stack || error); process.exit(1) })"
)


class Fit(IntEnum):
    """How well the code works with a version. Higher is better."""

    BROKEN = 0  # the check failed, or the package lacks something that the file needs
    DOUBTFUL = 1  # the file fails in a way that another version may cure
    GOOD = 2  # the file loads, or fails for another reason


def load_python(path: str, folder: str, module: str, statement: str, files: Mapping[str, str]) -> Load:
    """Import the file, so that its `__main__` part does not run. `statement`: its import, perhaps in a function."""
    above = folders_above(path)
    packages = [each for each in above if each and f"{each}__init__.py" in files]
    root = folders_above(packages[-1].rstrip("/"))[0] if packages else folder
    name = path.removeprefix(root).removesuffix(".py").removesuffix("/__init__").replace("/", ".")
    is_module = (
        path.endswith(".py") and name != "__main__" and all(map(str.isidentifier, name.split(".")))
    )
    code = (
        f"__import__({name!r})"
        if is_module
        else f"import runpy; runpy.run_path({path.removeprefix(folder)!r})"
    )
    places = ":".join(
        f'"$PWD"/{quote(each or ".")}' for each in (root, folder if packages else above[0])
    )
    run = f'"$TMPDIR/venv/bin/python" -c {quote(f"{statement}; {code}")}'
    command = script("", f"export PYTHONPATH={places}", f"cd {quote(f'./{folder}')}", run)
    return Load(path, module, command)


def load_node(path: str, folder: str, package: str) -> Load:
    node, setup = f"FILE={quote(path.removeprefix(folder))} node", ()
    if path.endswith((".ts", ".mts", ".cts", ".tsx", ".jsx")):
        node += f" --import {_TSX}/node_modules/tsx/dist/loader.mjs"
        setup = (script("", f"npm install --silent --no-audit --no-fund --prefix {_TSX} tsx@4"),)
    return Load(path, package, script(folder, f"{node} -e {quote(_IMPORT)}"), setup)


def judge_fit(load: Load | None, checked: Checked) -> Fit:
    if not checked.passed_after:
        return Fit.BROKEN
    if load is None or not checked.load_failure:
        return Fit.GOOD
    error = find_error(checked.load_failure)
    name = re.escape(load.package)
    # A library of the system, such as libGL, is missing only in the sandbox.
    if "shared object file" in error:
        return Fit.GOOD
    is_named = re.search(rf"(?:['\"` ]|node_modules/){name}(?![\w-])", error)
    if is_named and _LACKS_NAME.search(error):
        return Fit.BROKEN
    is_inside = re.search(rf"(?:node_modules|site-packages)/{name}[/.]", checked.load_failure)
    if error.startswith("SyntaxError") and not is_inside:
        return Fit.GOOD
    return Fit.DOUBTFUL if _WRONG_USE.search(error) else Fit.GOOD


def find_error(output: str) -> str:
    """The line that says why a program failed."""
    lines = _ERROR.findall(output) or output.strip().splitlines() or [""]
    return truncate(lines[-1].replace("`", "'"), 200)


def describe_load(load: Load, checked: Checked) -> str:
    """One or two sentences on what is proven."""
    if not checked.load_failure:
        return f"With the change, `{load.path}` loads without network. That does not test its functions."
    return (
        f"The check proves that `{load.package}` installs and loads. It does not prove that `{load.path}` works "
        f"with this version, because that file did not load in the sandbox, without network: "
        f"`{redact_strictly(find_error(checked.load_failure))}`."
    )
