"""Which package or permission a failed CI job lacks. A new step gets its names from our tables, never from the log."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from aggregator.ci.logs.facts import JobFacts
from aggregator.pulls.files.sources import is_run
from aggregator.pulls.fix import (
    NoFix,
    find_files,
    is_about_packages,
    is_for_development,
    is_interpreter_frame,
)
from aggregator.pulls.fixers.python.distributions import DISTRIBUTIONS
from aggregator.records.record import ErrorRecord


def _table(text: str) -> dict[str, str]:
    """`name:package`, or one word if both are equal."""
    return {word.partition(":")[0]: word.rpartition(":")[2] for word in text.split()}


_APT = _table("""
    7z:p7zip-full autoconf automake bats bc bison ccache clang clang-format clang-tidy cmake convert:imagemagick
    cppcheck dig:dnsutils dos2unix dot:graphviz doxygen envsubst:gettext-base expect ffmpeg ffprobe:ffmpeg flex gdb
    genhtml:lcov gfortran gs:ghostscript hg:mercurial jq lcov meson msgfmt:gettext musl-gcc:musl-tools nasm
    ninja:ninja-build pandoc parallel patchelf pdftotext:poppler-utils pkg-config protoc:protobuf-compiler
    psql:postgresql-client redis-cli:redis-tools rg:ripgrep rsync shellcheck shfmt socat sox sqlite3 strace
    svn:subversion swig tesseract:tesseract-ocr tree unzip valgrind wget xmllint:libxml2-utils xsltproc xvfb-run:xvfb
    zip zsh curl/curl.h:libcurl4-openssl-dev ffi.h:libffi-dev libpq-fe.h:libpq-dev openssl/ssl.h:libssl-dev
    portaudio.h:portaudio19-dev sqlite3.h:libsqlite3-dev zlib.h:zlib1g-dev libGL.so.1:libgl1 libEGL.so.1:libegl1
""")
_PIPX = _table(
    "bandit black codespell flake8 hatch isort nox pdm pipenv poetry pre-commit ruff tox twine uv yamllint"
)
# These must share the environment of the project.
_PIP = _table("coverage mkdocs mypy pylint pyright pytest sphinx-build:sphinx")
_MODULES = _PIPX | _PIP | _table("build setuptools wheel")

_COMMAND = re.compile(
    r"(?:^|: )([\w./+-]+): (?:command not found$|not found$|cannot open shared|(?<=\.h: )No such file)"
    r"|^make\S*: ([\w+-]+): (?:No such file|Command not found)"
)
_MODULE = re.compile(r"No module named '?(\w+)'?$")
_PYTHON_LIST = re.compile(
    r"(?m)\Arequirements|^dependencies\b|poetry\.dependencies|install_requires|^\[packages"
)
_OWN_ENVIRONMENT = re.compile(
    r"\b(?:uv|poetry|pipenv|pdm|hatch|pixi) run|\b(?:tox|nox|venv|activate|conda|pip3? install)\b"
)
# These only search the history of a workflow, so they may cover more than our tables.
_MISSING = re.compile(
    r"No module named '?(\w+)|Cannot find (?:module|package) '(@?\w[\w./-]{0,99})'"
    r"|'([\w.+-]{1,99})' is not recognized as |command not found: ([\w.+-]+)|no such (?:sub)?command: `([\w-]+)"
    r"|env: \W?([\w.+-]{1,99})\W?: No such file|Unable to locate executable file: ([\w+-]+)"
    r"|spawn ([\w+-]{1,99}) ENOENT|\"([\w+-]{1,99})\"(?:: executable file)? not found"
    r"|No such file or directory: '([\w+-]{1,99})'|Failed to spawn: `([\w+-]+)|Command not found: ([\w+-]+)"
    r"|'([\w/+-]{1,99}\.h)' file not found|\b(\w{1,40}) executable not found"
)
_COMES_WITH = _table("""
    bundle:ruby bunx:bun cargo:rust composer:php conda:miniconda gem:ruby gofmt:go javac:java mix:beam mvn:maven
    ng:angular npm:node npx:node pg_config:libpq-dev pip:python pip3:python protoc:protobuf python3:python rustc:rust
    rustup:rust tsc:typescript uvx:uv
""")


def find_missing(facts: JobFacts) -> str:
    """The command, header, library or module that the job lacks; empty if it failed for another reason."""
    lines = facts.key_lines if facts.kind == "failure" else ()
    found = next(
        filter(None, (_MISSING.search(line) or _COMMAND.search(line) for line in lines[:2])), None
    )
    return found[found.lastindex or 0] if found else ""


def list_foreign_managers(facts: JobFacts) -> set[str]:
    """Their packages do not help, even under the right name: `pip install graphviz` brings no `dot`."""
    python, node = {"pip", "pip3", "uv", "poetry", "pdm", "pipenv"}, {"npm", "yarn", "pnpm", "bun"}
    others = {"apt", "apt-get", "brew", "choco", "cargo", "go", "gem", "bundle", "pipx"}
    said, missing = " ".join(facts.key_lines[:2]), find_missing(facts)
    if "No module named" in said:
        return node | others
    if "Cannot find " in said:
        return python | others
    return set() if _APT.get(missing, missing).startswith(missing) else python | node


def list_providers(missing: str) -> set[str]:
    """The names under which a step may install something, in lower case."""
    parts = missing.removeprefix("@").split("/")
    is_path = missing.startswith((".", "/")) or "bin/" in missing
    name = parts[-1 if is_path else 0].partition(".")[0]
    names = {
        name,
        f"cargo-{name}",
        *(table.get(missing) or table.get(name, name) for table in (_APT, _PIP, _COMES_WITH)),
    }
    if missing.endswith(".h") or ".so" in missing:
        library = f"lib{name.removeprefix('lib')}"
        names |= {library, f"{library}-dev", f"{name}-devel"}
    if name in DISTRIBUTIONS:
        names.add(DISTRIBUTIONS[name].name)
    return {each.lower().replace("_", "-") for each in names} if name else set()


def choose_installation(
    facts: JobFacts, job: dict[str, Any], index: int, files: Mapping[str, str]
) -> dict[str, str] | None:
    """A step that installs what the step at `index` lacks."""
    module = _MODULE.search(facts.message)
    found = module or _COMMAND.search(facts.message)
    runner = str(job.get("runs-on"))
    if (
        not found
        or "container" in job
        or "self-hosted" in runner
        or re.search(r"\b(?:docker|ssh)\b", facts.command)
    ):
        return None
    name, earlier = found[1] or found[2], str(job["steps"][:index])
    is_matrix = "${{" in runner
    condition: dict[str, str] = {}
    if not module and (package := _APT.get(name)):
        if "ubuntu-" not in (facts.job if is_matrix else runner):
            return None
        run = f"sudo apt-get update && sudo apt-get install -y {package}"
        condition = {"if": "runner.os == 'Linux'"} if is_matrix else {}
    elif not module and (package := _PIPX.get(name)):
        run = f"pipx install {_pin(package, files)}"
    else:
        package = _find_distribution(name, files) if module else _PIP.get(name)
        if (
            not package
            or "actions/setup-python" not in earlier
            or _OWN_ENVIRONMENT.search(facts.command)
        ):
            return None
        run = f"python -m pip install {_pin(package, files)}"
    # If the job installs it already, the cause is another one, such as the search path.
    if re.search(rf"(?i)(?:install\b[^{{}}]*[ '\"]|setup-){re.escape(package)}(?![\w-])", earlier):
        return None
    return {"name": f"Install {package}", **condition, "run": run}


def require_listed(facts: JobFacts, errors: Iterable[ErrorRecord], files: Mapping[str, str]) -> None:
    """Raises `NoFix` if the program itself needs the missing module, and its lists of dependencies lack it."""
    module = find_missing(facts)
    paths = (path for path in files if is_about_packages(path) and not is_for_development(path))
    lists = "\n".join(filter(_PYTHON_LIST.search, (f"{path}\n{files[path]}" for path in paths)))
    listed = re.findall(r"[\w-]+", lists.lower().replace("_", "-"))
    if not listed or list_providers(module).intersection(listed):
        return
    for error in (each for each in errors if each.type_name == "ModuleNotFoundError"):
        names = (frame.file for frame in error.exceptions[0].frames if not is_interpreter_frame(frame))
        own = [*filter(None, find_files(names, files))]
        if own and is_run(own[-1], error, files):
            raise NoFix(
                f"`{own[-1]}` needs `{module}`, so installing it only in CI would hide the error: "
                "add its package to the project's dependencies"
            )


def _find_distribution(module: str, files: Mapping[str, str]) -> str | None:
    if any(f"/{path}".endswith((f"/{module}.py", f"/{module}/__init__.py")) for path in files):
        return None
    return DISTRIBUTIONS[module].name if module in DISTRIBUTIONS else _MODULES.get(module)


def _pin(package: str, files: Mapping[str, str]) -> str:
    """The package with the versions that the project asks for, as an argument for a shell."""
    named = re.compile(rf"(?im)(?:^|[\"']){re.escape(package)}((?:[ ,]*[=<>~!]=? ?[\w.*]+)+)")
    lists = (
        text for path, text in files.items() if re.search(r"requirements.*\.txt$|pyproject\.toml$", path)
    )
    versions = {each.replace(" ", "") for text in lists for each in named.findall(text)}
    return f'"{package}{versions.pop()}"' if len(versions) == 1 else package


# These messages name the permission. The first one that matches counts.
_REFUSALS = (
    ("id-token", r"ACTIONS_ID_TOKEN_REQUEST_(?:URL|TOKEN)|`?id-token`?(?:: write| permission)"),
    ("contents", r"denied to github-actions\[bot\]"),
    ("packages", r"installation not allowed to (?:Create|Write) organization package"),
)
# After "Resource not accessible by integration", only the request shows it.
_REQUESTS = {
    "contents": r"gh release (?:create|upload|edit|delete)|action-gh-release|#create-a-(?:release|reference)",
    "issues": r"gh (?:issue (?:create|comment|edit|close|reopen)|label create)|\(createIssue\)|#create-an-issue(?!-)",
    "pull-requests": r"gh pr (?:create|comment|edit|close|review)|\(createPullRequest\)|#create-a-pull-request",
    "actions": r"gh (?:workflow run|run (?:rerun|cancel|delete)|cache delete)|DELETE\b[^|;]{0,200}/actions/",
    "checks": r"#create-a-check-run",
    "statuses": r"#create-a-commit-status",
    "deployments": r"#create-a-deployment",
    "pages": r"actions/deploy-pages",
    "security-events": r"codeql-action/(?:upload-sarif|analyze)",
}
_HEADER = re.compile(r"(?im)x-accepted-github-permissions'?: '?(\w+)=(read|write)'?,?$")


def find_permission(facts: JobFacts, output: str) -> tuple[str, str] | None:
    """The scope and the level, if exactly one fits."""
    said = "\n".join(facts.key_lines)
    for scope, refusal in _REFUSALS:
        if re.search(refusal, said):
            return scope, "write"
    if "not accessible by integration" not in said:
        return None
    if (header := _HEADER.search(output)) and (scope := header[1].replace("_", "-")) in _REQUESTS:
        return scope, header[2]
    for text in (said, facts.command):
        scopes = [scope for scope, request in _REQUESTS.items() if re.search(request, text)]
        if len(scopes) == 1:
            return scopes[0], "write"
    return None
