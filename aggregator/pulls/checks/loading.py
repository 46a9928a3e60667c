"""Load the file that crashed, and judge what that proves about a package."""

import re
from collections.abc import Mapping
from enum import IntEnum
from shlex import join, quote

from aggregator.base.text import truncate
from aggregator.pulls.fix import Checked, Load, folders_above, script
from aggregator.redact import redact_strictly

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
_SETTINGS = re.compile(r"DJANGO_SETTINGS_MODULE[\s'\"\],=:]{1,40}([A-Za-z_][\w.]{0,200})")
_NAMES_SETTINGS = ("manage.py", "wsgi.py", "asgi.py", "Dockerfile", "pyproject.toml", ".ini", ".cfg")
# A model loads only after `django.setup()`, and only under the name of its app. A manage.py may compute the settings
# and extend the path, so it runs without its command. A file that does not need Django must load even if that fails.
# A variable that the settings miss gets its value from a file such as `.env.example`.
_WITH_DJANGO = """\
import glob, os, re, runpy, sys, traceback
manage, settings, file, statement, code = sys.argv[1:]
def load_settings():
    from django.conf import settings
    try:
        settings.INSTALLED_APPS
    except Exception as error:
        paths = [path for each in (".", os.path.dirname(manage)) for path in glob.glob(each + "/.env?*")]
        text = "\\n".join(open(path, errors="replace").read() for path in filter(os.path.isfile, paths))
        examples = dict(re.findall(r"(?m)^(?:export )?(\\w+) *= *(\\S*)", text))
        names = set(re.findall(r"\\w+", str(error))) & set(examples) - set(os.environ)
        if not names:
            raise
        os.environ.update({name: examples[name].strip("'\\"") or "example" for name in names})
        load_settings()
trouble = None
try:
    import django, django.apps, django.core.management
    if os.path.isfile(manage):
        django.core.management.execute_from_command_line = lambda *_, **__: None
        sys.argv, sys.path[:0] = [manage, "check"], [os.path.dirname(manage)]
        try:
            runpy.run_path(manage, run_name="__main__")
        except SystemExit:
            pass
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", settings)
    load_settings()
    django.setup()
    for app in django.apps.apps.get_app_configs():
        inner = os.path.relpath(file, app.path)
        if inner.endswith(".py") and not inner.startswith(".."):
            code = "__import__(%r)" % (app.name + "/" + inner[:-3]).replace("/__init__", "").replace("/", ".")
except Exception as error:
    trouble = error
try:
    exec(statement + "; " + code, {})
except Exception as error:
    *_, (frame, _) = traceback.walk_tb(error.__traceback__)
    if trouble and frame.f_globals.get("__name__", "").startswith("django."):
        raise trouble from None
    raise
"""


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
    manage, settings = _find_django(path, folder, files)
    stem = settings.replace(".", "/")
    homes = [
        each
        for each in above
        if stem and files.keys() & {f"{each}{stem}.py", f"{each}{stem}/__init__.py"}
    ]
    places = ":".join(
        f'"$PWD"/{quote(each or ".")}' for each in (root, folder if packages else above[0], *homes[:1])
    )
    program = quote(f"{statement}; {code}")
    if manage or settings:
        arguments = (
            f'"$top"/{quote(manage)} {quote(settings)} "$top"/{quote(path)} {join([statement, code])}'
        )
        program = f"{quote(_WITH_DJANGO)} {arguments}"
    run = f'"$TMPDIR/venv/bin/python" -c {program}'
    command = script("", f"export PYTHONPATH={places}", 'top="$PWD"', f"cd {quote(f'./{folder}')}", run)
    return Load(path, module, command)


def _find_django(path: str, folder: str, files: Mapping[str, str]) -> tuple[str, str]:
    """The manage.py and the module of settings that are nearest to `path`. Each is empty if there is none."""
    near = sorted(
        (each for each in files if each.startswith(folder) and each.endswith(_NAMES_SETTINGS)),
        key=lambda each: (-len({*folders_above(each)} & {*folders_above(path)}), each.count("/"), each),
    )
    starters = (
        each
        for each in near
        if each.endswith("manage.py") and "execute_from_command_line" in files[each]
    )
    settings = (found[1] for each in near if (found := _SETTINGS.search(files[each])))
    return next(starters, ""), next(settings, "")


def load_node(path: str, folder: str, package: str) -> Load:
    node, setup = f"FILE={quote(path.removeprefix(folder))} node", ()
    if path.endswith((".ts", ".mts", ".cts", ".tsx", ".jsx")):
        node += f" --import {_TSX}/node_modules/tsx/dist/loader.mjs"
        setup = (script("", f"npm install --loglevel=error --no-audit --no-fund --prefix {_TSX} tsx@4"),)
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
