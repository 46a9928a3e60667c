"""The fixers for example environments, scripts and YAML: what they change, and what they leave alone."""

import pytest

from aggregator.pulls.fix import Change, Checkout
from aggregator.pulls.fixers import find_fix
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from tests.unit.pulls.fixers.test_python_package import Files, difference


def crash(kind: str, message: str, *frames: tuple[str, str], handled: bool = False) -> ErrorRecord:
    """An error with frames of (file, function), outermost first."""
    stack = [Frame(file=file, function=function) for file, function in frames]
    exceptions = [ExceptionInfo(kind, frames=stack)] if frames else []
    return ErrorRecord(message=message, type=kind, exceptions=exceptions, handled=handled)


# An environment variable

OS = ("/usr/lib/python3.12/os.py", "__getitem__")
MAIN = ("/srv/app/worker/main.py", "<module>")
READS = {"worker/main.py": "import os\n\nBUCKET = os.environ['S3_BUCKET']\n"}


def unset(name: str = "S3_BUCKET", **changes: bool) -> ErrorRecord:
    return crash("KeyError", f"'{name}'", MAIN, OS, **changes)


VARIABLES: dict[str, tuple[ErrorRecord, Files, str]] = {
    "related variables stand together": (
        unset(),
        {**READS, ".env.example": "# Storage\nS3_KEY=\nS3_SECRET=\n\n# Mail\nSMTP_HOST=localhost\n"},
        "+ S3_BUCKET=\n",
    ),
    "quotes and exports": (
        unset(),
        {
            **READS,
            "worker/.env.sample": 'export REDIS_URL="redis://localhost"\n',
            ".env.example": "A=1\n",
        },
        '+ export S3_BUCKET=""\n',
    ),
    "a message of the project": (
        crash("RuntimeError", "S3_BUCKET environment variable is not set", MAIN),
        {**READS, "env.example": "DEBUG=1\r\nPORT=80\r\n"},
        "+ S3_BUCKET=\r\n",
    ),
    "Node": (
        crash(
            "Error", "Missing required environment variable: JWT_SECRET", ("/app/src/config.js", "load")
        ),
        {
            "src/config.js": "if (!process.env.JWT_SECRET) throw new Error(missing('JWT_SECRET'))\n",
            ".env.template": "JWT_EXPIRES=1d\nPORT=3000",
        },
        "+ JWT_SECRET=\n",
    ),
    "the last line has no end": (
        unset(),
        {**READS, ".env.dist": "PORT=3000"},
        "- PORT=3000+ PORT=3000\n+ S3_BUCKET=\n",
    ),
}


@pytest.mark.parametrize("layout", VARIABLES)
def test_variable_is_added_to_the_example_without_a_value(layout: str) -> None:
    record, files, expected = VARIABLES[layout]
    fix = find_fix(record, Checkout(files))
    assert fix is not None
    assert list(difference(fix, files).values()) == [expected]


def test_example_is_left_alone_if_the_cause_is_not_certain() -> None:
    example = {**READS, ".env.example": "S3_KEY=\n"}
    rank = {**example, "worker/main.py": "import os\nRANK = os.environ['LOCAL_RANK']\n"}
    for record, files in [
        (unset(), READS),  # there is no example
        (unset(), {**example, ".env.example": "S3_KEY=\n#S3_BUCKET=\n"}),
        (unset(), {**example, ".env.sample": "S3_KEY=\n"}),  # one of two
        (unset(), {**example, "worker/main.py": "print(settings['S3_BUCKET'])\n"}),
        (unset("LOCAL_RANK"), rank),  # torchrun sets it
        (unset(handled=True), example),
        (crash("KeyError", "'S3_BUCKET'", ("/app/tests/test_main.py", "test")), example),
        (crash("ValueError", "S3_BUCKET is too long", MAIN), example),
        (crash("ValueError", "S3_BUCKET or S3_KEY is not set", MAIN), example),
    ]:
        assert find_fix(record, Checkout(files)) is None


# A script

SUBPROCESS = ("/usr/lib/python3.12/subprocess.py", "_execute_child")
SCRIPT = {"scripts/backup.sh": "#!/bin/sh\necho done\n", "scripts/restore.sh": "#!/bin/sh\n"}


def not_started(path: str) -> ErrorRecord:
    return crash("PermissionError", f"[Errno 13] Permission denied: '{path}'", MAIN, SUBPROCESS)


SH = "#!/bin/sh\necho done\n"
NOT_STARTED: dict[str, tuple[ErrorRecord, Files, str]] = {
    "a folder of scripts": (not_started("./scripts/backup.sh"), SCRIPT, "scripts/backup.sh"),
    "a Python package that is installed from src": (
        not_started("/opt/venv/lib/python3.12/site-packages/shop/bin/render.py"),
        {"src/shop/bin/render.py": "#!/usr/bin/env python3\n", "src/shop/render.py": "import os\n"},
        "src/shop/bin/render.py",
    ),
    "Django in a container": (
        not_started("/app/manage.py"),
        {"backend/manage.py": "#!/usr/bin/env python\n", "backend/Dockerfile": "COPY . /app\n"},
        "backend/manage.py",
    ),
    "Node workspaces whose scripts have one name": (
        crash("Error", "spawn /app/packages/api/bin/start EACCES"),
        {"package.json": "{}\n", "packages/api/bin/start": SH, "packages/web/bin/start": SH},
        "packages/api/bin/start",
    ),
    "the wrapper of Gradle, started by bash": (
        crash("cron.sh", "/etc/cron.daily/cron.sh: line 3: ./gradlew: Permission denied"),
        {"gradlew": SH, "gradlew.bat": "@echo off\r\n", "app/build.gradle": "plugins {}\n"},
        "gradlew",
    ),
    "Rails with an engine, started by dash": (
        crash("cron.sh", "cron.sh: 12: bin/rails: Permission denied"),
        {"bin/rails": "#!/usr/bin/env ruby\n", "engines/admin/script/rails": "#!/usr/bin/env ruby\n"},
        "bin/rails",
    ),
}


@pytest.mark.parametrize("layout", NOT_STARTED)
def test_script_is_made_executable(layout: str) -> None:
    record, files, path = NOT_STARTED[layout]
    fix = find_fix(record, Checkout(files))
    assert fix is not None
    assert fix.changes == (Change(path, files[path].encode(), executable=True),)


def test_script_is_left_alone_if_the_cause_is_not_certain() -> None:
    denied = "[Errno 13] Permission denied: 'scripts/backup.sh'"
    started = crash("PermissionError", denied, MAIN, SUBPROCESS)
    for record, checkout in [
        (crash("PermissionError", denied, MAIN), Checkout(SCRIPT)),  # `open` failed
        (crash("Error", "spawn /app/node_modules/db/scripts/backup.sh EACCES"), Checkout(SCRIPT)),
        (started, Checkout({"scripts/backup.sh": "#!/bin/sh\r\n"})),  # it would still not start
        (
            started,
            Checkout(SCRIPT, executable=frozenset(SCRIPT)),
        ),  # the machine mounts it without the right to run
        (started, Checkout({"scripts/backup.sh": "echo done\n"})),  # nobody knows which shell it needs
        (started, Checkout({"a/backup.sh": "#!/bin/sh\n", "b/backup.sh": "#!/bin/sh\n"})),
        (
            crash("PermissionError", "[Errno 13] Permission denied: '/data'", MAIN, SUBPROCESS),
            Checkout(SCRIPT),
        ),
    ]:
        assert find_fix(record, checkout) is None


# YAML

SCANNER = (
    "while scanning for the next token\nfound character '\\t' that cannot start any token\n"
    '  in "/app/config/app.yml", line 3, column 1'
)
GO = "yaml: line 2: found character that cannot start any token"
JAVASCRIPT = "tab characters must not be used in indentation (2:1)"
TABS = [
    (SCANNER, "mail:\n\thost: a\n\tport: 25\n", "mail:\n  host: a\n  port: 25\n"),
    (SCANNER, "a:\n    b: 1\nc:\n\td:\n\t\te: 1\n", "a:\n    b: 1\nc:\n    d:\n        e: 1\n"),
    (GO, "a:\r\n\tb: 1\r\n", "a:\r\n  b: 1\r\n"),
    (JAVASCRIPT, "jobs:\n  - name: a\n\t- name: 'b\tc'\n", "jobs:\n  - name: a\n  - name: 'b\tc'\n"),
    (SCANNER, "a:\n\tb: 1\n\t\nc: 2\n", "a:\n  b: 1\n\nc: 2\n"),
]


def test_tabs_in_yaml_become_spaces_of_the_same_depth() -> None:
    for message, text, expected in TABS:
        fix = find_fix(
            crash("ScannerError", message), Checkout({"config/app.yml": text, "b.yml": "a: 1\n"})
        )
        assert fix is not None
        assert fix.changes[0].content.decode() == expected


def test_yaml_is_left_alone_if_the_cause_is_not_certain() -> None:
    tabs = "a:\n\tb: 1\n"
    for message, files in [
        (SCANNER, {"app.yml": "a:\n  b: 1\n"}),  # it is a file of the machine
        (SCANNER, {"other.yml": tabs}),  # the error names another file
        (SCANNER, {"app.yml": tabs, "b.yml": tabs}),
        (SCANNER, {"app.yml": "a:\n \tb: 1\n"}),  # spaces and tabs
        (SCANNER, {"app.yml": "run: |\n  cat <<E\n\ttext\n"}),  # the tab may belong to the text
        ("could not find expected ':'", {"a.yml": tabs}),
    ]:
        assert find_fix(crash("ScannerError", message), Checkout(files)) is None
