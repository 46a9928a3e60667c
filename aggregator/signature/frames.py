"""Which stack frames say where an error is, and how they are written on every machine.

A frame is written as (module, function). Its file only says to whom the frame belongs, and names a module that has no
name. So a checkout, a virtual environment, a user or an operating system never changes the result.

Frames have ranks: the program's own are highest, then those of libraries, frameworks and the interpreter. Only the
highest rank that occurs counts. So a new library or middleware changes nothing.

The file of compiled or generated Python code does not say whose code it is. Such a frame belongs to a library, unless
the record marks it with `in_app`.

In an asynchronous loop in Node.js, the first iteration can have another stack trace than later iterations. Only the
usual forms of such loops are recognised.
"""

import re
from collections import Counter
from functools import lru_cache

import msgspec

from aggregator.records.generated_code import STRING_FILE, is_compiled_or_generated
from aggregator.records.record import ErrorRecord, Frame
from aggregator.signature.generated import (
    find_bundle_hash,
    is_jvm_library,
    raises_for_runtime,
    without_numbers,
    without_proxy,
)
from aggregator.signature.minified import COMPILED, stable_function

# Plain numbers, because the frames of every record are compared.
INTERPRETER, FRAMEWORK, LIBRARY, APP = range(4)

# The lists are written out, because `sys` knows other names in each version of Python, and a signature must not change.

# Top-level modules of the standard library.
STANDARD = frozenset(
    """
    abc argparse ast asyncio asyncore base64 bdb builtins bz2 calendar cmd code codecs codeop collections
    compileall concurrent configparser contextlib contextvars copy copyreg cProfile csv ctypes curses dataclasses
    datetime dbm decimal difflib dis distutils doctest email encodings ensurepip enum faulthandler filecmp
    fileinput fnmatch fractions ftplib functools gc getopt getpass gettext glob graphlib gzip hashlib heapq hmac
    html http imaplib imp importlib inspect io ipaddress itertools json linecache locale logging lzma mailbox
    marshal mimetypes mmap multiprocessing netrc ntpath numbers opcode operator optparse os pathlib pdb pickle
    pkgutil platform plistlib poplib posixpath pprint profile pstats py_compile queue quopri random re reprlib
    runpy sched secrets select selectors shelve shlex shutil signal site smtplib socket socketserver sqlite3 ssl
    stat statistics string struct subprocess symtable sys sysconfig tarfile telnetlib tempfile textwrap threading
    timeit tkinter token tokenize tomllib trace traceback tracemalloc tty types typing unicodedata unittest urllib
    uuid venv warnings wave weakref webbrowser wsgiref xml xmlrpc zipapp zipfile zipimport zlib zoneinfo
    _bootstrap _bootstrap_external _collections_abc _pydecimal _strptime _threading_local _weakrefset
    """.split()  # noqa: SIM905
)

# Packages that call the program rather than being called by it: servers, runners, task queues, middleware, tracing.
FRAMEWORKS = frozenset(
    """
    _pytest aiohttp airflow anyio apscheduler arq asgiref backoff bottle celery channels cherrypy click
    cloudpickle concurrent coverage daphne dask datadog ddtrace debugpy decorator distributed django dramatiq
    elasticapm eventlet exceptiongroup falcon fastapi fire flask flask_cors flask_login flask_sqlalchemy gevent
    greenlet grpc gunicorn huey hypercorn ipykernel ipython jinja2 joblib kombu luigi mod_wsgi mypyc newrelic
    opentelemetry outcome pluggy prefect pyramid pytest quart ray redis_rq rest_framework rq sanic scrapy
    sentry_sdk sniffio starlette starlette_context structlog tenacity tornado traitlets trio trio_typing twisted
    typer uvicorn uvloop waitress werkzeug wrapt express koa next react vue
    """.split()  # noqa: SIM905
)

# Folders of packages end with one of these. After `.pex/` comes a folder with a name of its own.
_PACKAGES = (
    *("site-packages/", "dist-packages/", "node_modules/", ".cargo/registry/", "go/pkg/mod/"),
    *(".egg/", "vendor/", "third_party/", ".pex/"),
)
_INTERPRETER = re.compile(  # for text in small letters, because ignoring case takes far longer
    r"(?:^|/)lib(?:(?:64)?/(?:python|pypy)\d[\d.]*t?/|_pypy/|-python/)|python\d+\.zip/|/python\.framework/|/usr/lib/go"
)
_ON_WINDOWS = re.compile(r"python[^/]{0,64}/(?:[^/]{1,64}/){0,2}lib/")
_INTERPRETER_STARTS = ("<frozen ", "<__array_function__", "node:", "/rustc/")
_STUB = re.compile(
    r"(?:^|/)(?:bin|sbin|scripts)/[^/.]+(?:\.exe/__main__\.py|-script\.py)?$", re.IGNORECASE
)

# Folders that contain projects.
_ABOVE = re.compile(
    r"^(?:[a-z]:)?/?(?:(?:home|users|documents and settings|var/home)/[^/]+/"
    r"|root/|~/|usr/src/|usr/local/|var/(?:www|task|lib|opt)/"
    r"|srv/|opt/|mnt/|data/|private/|builds/[^/]+/|github/workspace/|__w/[^/]+/)?",
    re.IGNORECASE,
)
_PROJECT_FOLDERS = frozenset(
    """
    src code work works workspace workspaces projects project git repos repo dev develop development source
    sources documents desktop downloads builds build releases release current shared checkout checkouts deploy
    deployments apps sites go bin scripts lib www html runner jenkins agent _work
    """.split()  # noqa: SIM905
)
_TEMPORARY = re.compile(
    r"^(?:/private)?/(?:tmp|var/tmp|var/folders|dev/shm)/|/appdata/local/temp/", re.IGNORECASE
)
_EXTENSION = re.compile(
    r"\.(?:py[cwx]?|pyd|so|[cm]?[jt]sx?|rb|go|rs|java|kt|php|pl|sh|lua|cs|cpp|cc|c|ex|exs)$",
    re.IGNORECASE,
)
_EXTENSION_CHARS = 5  # that it matches at most
_PLAIN = re.compile(r"[A-Za-z_][A-Za-z_]*")
_WORD = re.compile(r"[\w\-]++")
_DIGITS = re.compile(r"\d++")

# File names that say little, so the name of the folder is added. All other folders are left out, because nobody knows
# where a checkout ends and a package begins.
_COMMON = frozenset(
    """
    __init__ __main__ index mod views models utils util tasks forms serializers admin urls helpers helper handlers
    handler service services api base common core client server controller controllers routes schemas types errors
    exceptions
    """.split()  # noqa: SIM905
)
_UNNAMED = ("", "__main__", "__mp_main__")

# Functions that stand around others, as decorators do. They count only where they raise the error themselves.
_AROUND = frozenset(
    """
    wrapper wrapped inner _wrapper _wrapped _inner decorated decorator middleware
    """.split()  # noqa: SIM905
)
_MIDDLEWARE = re.compile(r"[mM]iddlewares?(?:\.|$)")
_INLINED = ("<listcomp>", "<dictcomp>", "<setcomp>")  # they have no frame from Python 3.12 on
_TEMPLATE_FUNCTIONS = ("top-level template code", "block '", 'block "')
_TEMPLATE_FILES = (".html", ".htm", ".xml", ".txt", ".j2", ".jinja", ".jinja2")
_MADE_UP = re.compile(r"\Atmp\w{8}|[0-9a-f\-]{12,}+|\d{4,}+")  # `404.html` keeps its number.
_READ = 512  # characters of a long name; of a file the last ones


class Place(msgspec.Struct, frozen=True, order=True, gc=False, array_like=True):
    """A frame as it is hashed. `function` is empty for a comprehension, which is part of the function around it."""

    rank: int
    module: str
    function: str
    around: bool = False  # it only stands around others
    has_extension: bool = False  # Sentry's SDK calls a module `billing:invoice.ts`

    @property
    def shown_module(self) -> str:
        return self.module.rpartition(".")[0].rpartition(":")[2] if self.has_extension else self.module


NOWHERE = Place(INTERPRETER, "", "")


def place_of(frame: Frame, record: ErrorRecord | None = None) -> Place:
    """`frame` without everything that differs between machines.

    Pass the frame's `record` if the rank matters. Without it, the code of `python -c` counts as generated code.
    """
    module, file, function, in_app = frame.module, frame.file, frame.function, frame.in_app
    if file == STRING_FILE and in_app is None and record and _begins_in_string(record):
        in_app = True
    if len(module) + len(file) + len(function) > _READ:  # the cache must stay small
        module, file, function = module[:_READ], file[-_READ:], function[:_READ]
    return _make_place(module, file, function, in_app)


def _begins_in_string(record: ErrorRecord) -> bool:
    """The outermost exception decides, because the trace of a cause begins wherever generated code has caught it."""
    frames = next((each.frames for each in record.exceptions if each.frames), ())
    return bool(frames) and frames[0].file == STRING_FILE


@lru_cache(maxsize=4_096)  # the same few frames come again and again
def _make_place(module: str, file: str, function: str, in_app: bool | None) -> Place:
    file = file.replace("\\", "/")
    rank = _rank(module, file, function, in_app)
    if rank != APP and not file.startswith("<") and is_compiled_or_generated(file, function):
        # A printed traceback names no module, and it must get the same name as the library's record.
        return Place(rank, "", function)
    if not file.endswith(".py"):
        if _is_template(module, file, function):
            # The directory does not count, because each deploy may have its own.
            return Place(rank, "", _MADE_UP.sub("<n>", file.rpartition("/")[2]))
        if (proxied := without_proxy(module)) != module:
            module, rank = proxied, min(rank, LIBRARY)
        if hash := find_bundle_hash(file):  # the name of a file loses a long number anyway
            module, file = module.replace(hash, "<n>"), file.replace(hash, "00000000")
        module, function = without_numbers(module), stable_function(function, file)
    module, function = _module_name(module, file), _function_name(without_numbers(function))
    name = f"{module}.{function}"
    is_middleware = "iddleware" in name and bool(_MIDDLEWARE.search(name))
    around = rank == APP and (is_middleware or function.rpartition(".")[2] in _AROUND)
    return Place(rank, module, function, around, file.endswith(COMPILED) and module.endswith(COMPILED))


def _is_template(module: str, file: str, function: str) -> bool:
    """Whether the frame is in a template file of Jinja2.

    Jinja2 gives the template's path as its module. The library calls all its functions `<module>`, but SDKs and printed
    tracebacks have `top-level template code`, `block 'body'`, or `template` for a macro.
    """
    if file.startswith("<"):
        return False
    if function.startswith(_TEMPLATE_FUNCTIONS):
        return True
    name = file.rpartition("/")[2]
    is_named_by_path = module.replace("\\", "/").endswith(f"/{name}") or (module == name and "." in name)
    if function == "template":
        return is_named_by_path or name.endswith(_TEMPLATE_FILES)
    return function == "<module>" and is_named_by_path


def _rank(module: str, file: str, function: str, in_app: bool | None) -> int:
    """The record may know the rank. Otherwise the file decides, or the module if there is no file."""
    if in_app is not False and raises_for_runtime(module, file, function):
        return INTERPRETER
    if in_app:
        return APP
    if is_jvm_library(module, file):
        return LIBRARY
    rank = _rank_by_file(file, module, function) if file else _rank_by_module(module)
    return min(rank, LIBRARY) if in_app is False else rank


def _rank_by_file(file: str, module: str, function: str) -> int:
    inside = _path_in_package(file)
    if inside:
        package = inside.split("/")[0].removesuffix(".py")
        return FRAMEWORK if package.lower() in FRAMEWORKS else LIBRARY
    if _is_interpreter(file.lower()) or module.startswith("aggregator.client") or module == "aggregator":
        return INTERPRETER
    if is_compiled_or_generated(file, function):
        # A printed traceback names no module, but Cython writes it before the function.
        is_framework = not file.startswith("<") and (module or function).partition(".")[0] in FRAMEWORKS
        return FRAMEWORK if is_framework else LIBRARY
    return INTERPRETER if function == "<module>" and _STUB.search(file) else APP


def _rank_by_module(module: str) -> int:
    package = module.partition(".")[0]
    if package in STANDARD or module.startswith("aggregator.client"):
        return INTERPRETER
    return FRAMEWORK if package.lower() in FRAMEWORKS else APP


def _path_in_package(file: str) -> str:
    """`file` below the innermost folder of packages, or an empty text if there is none."""
    lowered = file.lower()
    marks = [mark for mark in _PACKAGES if mark in lowered]
    if not marks or len(lowered) != len(file):
        return ""
    end, mark = max((lowered.rfind(mark) + len(mark), mark) for mark in marks)
    return file[end:].partition("/")[2] if mark == ".pex/" else file[end:]


def _is_interpreter(file: str) -> bool:
    """`file` is in small letters."""
    if file.startswith(_INTERPRETER_STARTS):
        return True
    if "lib" not in file and "python" not in file:
        return False  # most files: the expressions take longer
    is_on_windows = file[1:3] == ":/" and _ON_WINDOWS.search(file)
    return bool(is_on_windows or _INTERPRETER.search(file))


def _module_name(module: str, file: str) -> str:
    """The name of the module. A script, or a module without a name, is called after its file."""
    if module not in _UNNAMED and not module.startswith("<"):
        return module.removeprefix("src.")  # the program runs from above its source folder
    if file.startswith("<ipython"):
        return "<ipython>"
    if not file or file.startswith("<"):
        return file
    return _name_file(file, is_script=module in _UNNAMED[1:])


def _name_file(path: str, is_script: bool) -> str:
    path = path.partition("?")[0].partition("#")[0]
    path = path[:-_EXTENSION_CHARS] + _EXTENSION.sub("", path[-_EXTENSION_CHARS:])
    below = _path_in_package(path) or _path_in_checkout(path)
    parts = [part for part in below.split("/") if part not in ("", ".", "..")]
    if not parts:
        return ""
    name = _WORD.sub(_replace_digits, parts[-1])
    folder = parts[-2] if len(parts) > 1 else ""
    if name in ("__init__", "__main__") and folder:
        return f"{folder}.{name}"
    says_little = not is_script and name.lower() in _COMMON
    return f"{folder}.{name}" if says_little and _PLAIN.fullmatch(folder) else name


def _replace_digits(word: re.Match[str]) -> str:
    """A short word keeps its letters. A program made a longer one with digits."""
    if not _DIGITS.search(word[0]):
        return word[0]
    return "<n>" if len(word[0]) >= 6 else _DIGITS.sub("<n>", word[0])


def _path_in_checkout(path: str) -> str:
    """`path` without the folders that contain projects, and without the project's own folder."""
    if _TEMPORARY.search(path):
        return path if path.endswith(("__init__", "__main__")) else path.rpartition("/")[2]
    if not path.startswith(("/", "~")) and path[1:2] != ":":
        return path
    parts = _ABOVE.sub("", path, count=1).split("/")
    below = 0
    while below < len(parts) - 1 and (parts[below].lower() in _PROJECT_FOLDERS or not parts[below]):
        below += 1
    return "/".join(parts[min(below + 1, len(parts) - 1) :])


def _function_name(name: str) -> str:
    """The name without the functions around it, which SDKs of Sentry do not know. Only a lambda has no other name."""
    if "<" not in name:
        return name
    while name.endswith(_INLINED):
        name = name.rpartition(".")[0].removesuffix(".<locals>")
    if not name.endswith("<lambda>"):
        name = name.rpartition("<locals>.")[2]
    return "<cell>" if name.startswith("<cell line") else name.replace("<locals>.", "")


def choose_path(places: list[Place], is_recursion: bool) -> list[Place]:
    """The frames that count, outermost first. The last one raised the error.

    Loops are removed, so a recursion of any depth is written once. `is_recursion`: the recursion itself is the error.
    Then it ends at a random place, so its functions are sorted and everything after them is left out.
    """
    if not places:
        return []
    rank = max(place.rank for place in places)
    chosen = [place for place in places if place.rank == rank and place.function] or places[-1:]
    path = [place for place in chosen[:-1] if not place.around]
    path.append(chosen[-1])
    if len(set(path)) == len(path):
        return path
    if is_recursion:
        repeated = {place for place, count in Counter(path).items() if count > 1}
        start = next(index for index, place in enumerate(path) if place in repeated)
        return [*path[:start], *sorted(repeated)]
    return _remove_loops(path)


def choose_cycle(places: list[Place]) -> list[Place]:
    """The frames that count in a stack overflow outside Python. Its trace may also begin at a random place."""
    rank = max((place.rank for place in places), default=APP)
    path = [place for place in places if place.rank == rank and place.function]
    counts = Counter(path)
    repeated = [index for index, place in enumerate(path) if counts[place] > 1]
    if not repeated:
        return choose_path(places, is_recursion=False)
    return sorted(set(path[repeated[0] : repeated[-1] + 1]))


def _remove_loops(places: list[Place]) -> list[Place]:
    """`places` without the way back to each place that was passed before."""
    path: list[Place] = []
    for place in places:
        if place in path:
            del path[path.index(place) + 1 :]
        else:
            path.append(place)
    return path
