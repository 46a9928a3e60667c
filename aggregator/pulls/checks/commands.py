"""Split the script of a step into plain commands, and tell which of them install or test.

Only known kinds of commands are taken. A workflow also publishes and deploys, and no list of those is complete.
"""

import re
from collections.abc import Callable, Iterator
from enum import Enum, auto

from aggregator.pulls.checks.expressions import UNKNOWN


class Purpose(Enum):
    OTHER = auto()
    PREPARE = auto()
    TEST = auto()
    INSPECT = auto()  # a linter or a program of the project: it counts only in the step that failed


_QUOTED = r"""'[^']*+'|"(?>(?:[^"\\]|\\.)*)"|\$\([^)]*+\)"""
_TOKEN = re.compile(rf"#.*|&&|\|\||[;|\n]|(?:{_QUOTED}|\\.|&(?!&)|[^\s;|&])+")
_DOCUMENT = re.compile(r"<<-? ?['\"]?(\w+).*?(?:^[ \t]*\1$|\Z)", re.DOTALL | re.MULTILINE)
_EXISTS = re.compile(r"(?:\[\[?|test) -[efs] ['\"]?([\w./-]+)['\"]?(?: \]\]?)?")
_REDIRECTION = re.compile(r" [12&]?>>? ?[^\s'\"]+(?= |$)")
ASSIGNMENT = re.compile(rf"[A-Za-z_]\w*=(?>(?:{_QUOTED}|\S)*)")

_OPTIONS = (
    r"(?>(?: (?:--(?:with[\w-]*|extra|(?:only-)?group|from|project|directory|package|source|rcfile|omit|include"
    r"|prefix|filter|workspace|cwd|dir|env-file)|-[WXCF]) \S+| -\S+)*)"
)
_WRAPPERS = re.compile(
    rf"(?>(?:(?:{ASSIGNMENT.pattern}|env|timeout \w+|(?:uv|poetry|pdm|pipenv|coverage) run|uvx|npx|c8|nyc"
    rf"|(?:npm|pnpm|bundle) exec|python3?|bash|sh){_OPTIONS} )*)(?:\./)?(?:(?:node_modules/\.|vendor/)bin/)?"
)
_PACKAGES = re.compile(
    rf"(?:(?:uv )?pip3?|uv|poetry|pdm|pipenv|flit|npm|pnpm|yarn|bun|bundle|composer){_OPTIONS}"
    r" (?:install|sync|ci|i|clean-install)(?: |$)|yarn(?: -\S+)*$|pip-sync|go mod download|hatch env create"
)
_RUNNERS = re.compile(
    r"(?:py\.?test|unittest|nose2|nosetests|(?:twisted\.)?trial|stestr run|jest|vitest|mocha|ava|tap|rspec|phpunit"
    r"|bats|node (?:\S+ )*--test|(?:\S*manage\.py|setup\.py|django|django-admin|go|cargo|deno|dotnet|mix) test"
    r"|(?:mvnw?|gradlew?) (?:\S+ )*(?:test|verify|check))(?: |$)"
)
_TASK = re.compile(
    rf"(?:make|just|invoke|poe|rake|npm|pnpm|yarn|bun|composer|hatch|pdm)\b{_OPTIONS}(.*)"
)
_LINTERS = re.compile(
    r"(?:ruff|flake8|pylint|mypy|pyright|black|isort|eslint|prettier|tsc|go vet)(?: |$)"
)
_PREPARATION = re.compile(
    r"(?:mkdir|cp|touch|chmod)(?: [^\s/~]\S*)+$|setup\.py (?:develop|install|build_ext)|prisma generate"
    r"|\S*manage\.py (?:migrate|collectstatic)|maturin develop|tox .*--notest|nox .*--install-only"
    r"|(?:poetry|uv|pdm) export |pipenv requirements |(?:uv pip |pip-)compile |echo .*> ?\.env[\w.]*$"
    r"|git config --global (?:user|init|protocol)\."
)
# With these options, an installer does not even print why it failed.
_SILENCING = re.compile(r" (?:--silent|-s|-qq+|--(?:loglevel|reporter)[ =]silent)(?= |$)")


def _words(choices: str) -> re.Pattern[str]:
    return re.compile(rf"(?<![a-z])(?:{choices})(?![a-z])", re.IGNORECASE)


SHIPPING = _words(r"deploy\w*|publish\w*|release|upload|push|pypi|testpypi|docker|prod|production")
_NO_TESTS = _words(
    r"lint\w*|docs?|mypy|typ(?:es?|ing|echeck)|format|fmt|style|flake8|ruff|pre-commit|report|watch"
)
_TESTS = _words(r"(?:run|unit|py)?tests?|unit|jest|vitest|mocha")
_MAYBE_TESTS = _words(r"cov|coverage|check|ci")
_SETUP = _words(r"install|deps|dependencies|setup|bootstrap|init|develop|venv|build|compile|generate")

# The sandbox has one Python and one environment, and a comparison needs the result of every test.
_ADAPTATIONS = (
    (r"^(?:time|xvfb-run(?: -a| --auto-servernum)?) ", ""),
    (r"^(?:\./)?\.?v?env/bin/", ""),
    (r"^(python|pip)3\.\d+ ", r"\1 "),
    (r"^pipx run ", "uvx "),
    (r"^python3? -I?m (?=(?:uv|poetry|pdm|pipenv) )", ""),
    (r"^(uvx?(?: (?!pytest)\S+)*?) (?:--python[ =]|-p )\S+", r"\1"),
    (r"^(poetry install\b.*?) (?:-q|--quiet)(?= |$)", r"\1"),
    (r"(pip3? (?:install|sync)\b.*?) --(?:user|system)(?= |$)", r"\1"),
    (r"(pip3? install\b.*?)(?<! -e)(?<!--editable) (['\"]?\.(?:\[[^\]]*\])?['\"]?)(?= |$)", r"\1 -e \2"),
    (r"(test\b.*?) (?:-x|--exitfirst|--failfast|--maxfail[ =]\d+)(?= |$)", r"\1"),
    (
        r" --(?:splits|group|shard(?:-id)?|num-shards|test-(?:shard|group(?:-count)?))[ =]['\"]?[\d/]+['\"]?(?= |$)",
        "",
    ),
)


def split_script(script: str, exists: Callable[[str], bool]) -> Iterator[str]:
    """The commands that always run, or that depend only on a file. A pipe gives its first command."""
    blocks = list[bool | None]()  # whether each open one runs; None: not known
    words, is_dependent = list[str](), False
    for part in _TOKEN.findall(_DOCUMENT.sub(UNKNOWN, script).replace("\\\n", " ") + "\n"):
        if part not in ("&&", "||", ";", "|", "\n"):
            words += [] if part.startswith("#") else [part]
            continue
        if not words:
            continue
        if words[0] in ("else", "elif") and blocks:
            blocks[-1] = None if blocks[-1] is None or words[0] == "elif" else not blocks[-1]
        line, words = re.sub(r"^(?:then|else|do)(?: |$)", "", " ".join(words)), []
        first, file = line.partition(" ")[0], _EXISTS.fullmatch(line.removeprefix("if "))
        if (
            first in ("if", "for", "while", "until", "case")
            or first[:1] in ("(", "{")
            or line.endswith("{")
        ):
            blocks.append(exists(file[1]) if file else None)
        if (
            first in ("fi", "done", "esac", "}")
            or (line.endswith(")") and first[0] == "(")
            or (line.endswith(")") and "(" not in line)
        ):
            del blocks[-1:]
        elif first == "case":  # its patterns look like the ends of blocks
            return
        elif first in ("[", "[[", "test"):
            is_dependent = not (file and exists(file[1]))
        elif line and first != "if" and all(blocks) and not is_dependent:
            yield line
        is_dependent = part in ("||", "|") or (part == "&&" and is_dependent)


def adapt(command: str) -> str:
    """The command as it runs in the sandbox."""
    for pattern, replacement in _ADAPTATIONS:
        command = re.sub(pattern, replacement, command)
    if _PACKAGES.match(_WRAPPERS.sub("", command, count=1)):
        command = _SILENCING.sub("", command)
    return command if _PREPARATION.match(command) else _REDIRECTION.sub("", command)


def find_purpose(command: str, exists: Callable[[str], bool]) -> Purpose:
    bare = _WRAPPERS.sub("", command, count=1)
    program, _, arguments = bare.partition(" ")
    if _PACKAGES.match(bare):
        return Purpose.PREPARE
    if re.search(r" --(?:version|help|collect-only)\b", bare):
        return Purpose.OTHER
    if _RUNNERS.match(bare):
        is_shipping = program.startswith(("mvn", "gradle", "setup.py")) and SHIPPING.search(bare)
        return Purpose.OTHER if is_shipping else Purpose.TEST
    if SHIPPING.search(command):
        return Purpose.OTHER
    if _PREPARATION.match(bare):
        return Purpose.PREPARE
    if program in ("tox", "nox"):
        return Purpose.INSPECT if _NO_TESTS.search(arguments.partition("-- ")[0]) else Purpose.TEST
    if task := _TASK.match(bare):
        return _judge_name(task[1].partition(" -")[0])
    if program == "node" and exists(arguments):
        return _judge_name(arguments)
    if (exists(program) and program != "setup.py") or command.startswith(("pdm run", "pipenv run")):
        return _judge_name(program.rpartition("/")[2] if _SETUP.search(program) else program)
    return Purpose.INSPECT if _LINTERS.match(bare) else Purpose.OTHER


def _judge_name(name: str) -> Purpose:
    """The purpose of a script, or of a list of targets."""
    targets = [each for each in name.split() if not _NO_TESTS.search(each)]
    if any(_TESTS.search(each) and not _SETUP.search(each) for each in targets):
        return Purpose.TEST
    if any(map(_SETUP.search, targets)):
        return Purpose.PREPARE
    return Purpose.TEST if any(map(_MAYBE_TESTS.fullmatch, targets)) else Purpose.INSPECT


def is_vague(command: str) -> bool:
    """Whether a command of the purpose `TEST` may only lint, as `make check` does in some projects."""
    return not (_TESTS.search(command) or "tox" in command.split()) and bool(
        _MAYBE_TESTS.search(command)
    )
