"""The fixer for a missing Node package: what it changes in projects as people have them, and what it leaves alone."""

import msgspec
import pytest

from aggregator.base.commands import show
from aggregator.pulls.fix import Checkout
from aggregator.pulls.fixers import find_fix
from aggregator.records.record import ErrorRecord
from tests.unit.pulls.fixers.test_python_package import Files, difference

REQUIRES = "'use strict';\n\nconst fs = require('fs');\nconst pino = require('pino');\n"
IMPORTS = "import fs from 'node:fs'\nimport {\n  pino,\n  type Logger\n} from 'pino'\n"


def not_required(
    file: str = "/srv/app/src/worker.js", name: str = "pino", **changes: object
) -> ErrorRecord:
    """A program that could not `require` a package."""
    message = f"Cannot find module '{name}'\nRequire stack:\n- {file}\n- /srv/app/index.js"
    return msgspec.structs.replace(ErrorRecord(message=message, type="Error"), **changes)


def not_imported(file: str) -> ErrorRecord:
    """A program that could not `import` a package."""
    return ErrorRecord(message=f"Cannot find package 'pino' imported from {file}", type="Error")


EXPRESS = """\
{
  "name": "shop",
  "version": "1.0.0",
  "scripts": {
    "start": "node src/worker.js"
  },
  "dependencies": {
    "amqplib": "^0.10.4",
    "express": "^4.19.2"
  },
  "devDependencies": {
    "express": "^4.19.2",
    "jest": "^29.7.0"
  }
}
"""
LOCK = '{\n  "name": "shop",\n  "lockfileVersion": 3,\n  "packages": {}\n}\n'
WORKER = {"src/worker.js": REQUIRES, "package.json": EXPRESS}

REPAIRED: dict[str, tuple[ErrorRecord, Files, str, str]] = {
    "npm with a lock file": (
        not_required(),
        {**WORKER, "package-lock.json": LOCK},
        '-     "express": "^4.19.2"\n+     "express": "^4.19.2",\n+     "pino": "^10.4.0"\n',
        "npm install --package-lock-only --ignore-scripts --lockfile-version=3 --loglevel=error --no-audit --no-fund",
    ),
    "TypeScript, compiled, exact versions, tabs": (
        not_imported("/app/dist/jobs/mail.js"),
        {
            "src/jobs/mail.ts": IMPORTS,
            "package.json": '{\n\t"dependencies": {\n\t\t"zod": "3.23.8",\n\t\t"ws": "8.18.0"\n\t}\n}\n',
            "pnpm-lock.yaml": "lockfileVersion: '9.0'\n",
        },
        '- \t\t"ws": "8.18.0"\n+ \t\t"ws": "8.18.0",\n+ \t\t"pino": "10.4.0"\n',
        "npx --yes pnpm@9 install --lockfile-only",
    ),
    "a workspace of Yarn": (
        not_required("/app/packages/mailer/index.js"),
        {
            "packages/mailer/index.js": REQUIRES,
            "packages/mailer/package.json": '{\r\n  "name": "mailer",\r\n  "version": "1.0.0",\r\n'
            '  "dependencies": {\r\n    "zod": "~3.23.8"\r\n  }\r\n}\r\n',
            "packages/api/package.json": EXPRESS,
            "package.json": '{"private": true, "workspaces": ["packages/*"]}',
            "yarn.lock": "# yarn lockfile v1\n",
        },
        '+     "pino": "~10.4.0",\r\n',
        'npx --yes yarn@1 install --silent --non-interactive --ignore-scripts --modules-folder "$TMPDIR/modules"',
    ),
    "no lock file, everything on one line": (
        not_required("C:\\bot\\bot.js", "lodash/fp"),
        {
            "bot.js": "const { map } = require('lodash/fp')\n",
            "package.json": '{"dependencies": {"ws": "*"}}',
        },
        '- {"dependencies": {"ws": "*"}}+ {"dependencies": {"lodash": "^4.18.1", "ws": "*"}}',
        "",
    ),
    "a scope": (
        not_required("/app/src/worker.js", "@aws-sdk/client-s3"),
        {**WORKER, "src/worker.js": "const { S3Client } = require('@aws-sdk/client-s3')\n"},
        '+     "@aws-sdk/client-s3": "^3.1178.0",\n',
        "",
    ),
}


@pytest.mark.parametrize("layout", REPAIRED)
def test_package_is_added_in_the_style_of_the_others(layout: str) -> None:
    record, files, expected, renew = REPAIRED[layout]
    fix = find_fix(record, Checkout(files))
    assert fix is not None
    assert list(difference(fix, files).values()) == [expected]
    assert [show(command) for command in fix.edit] == [renew] * bool(renew)


LEFT_ALONE: dict[str, tuple[ErrorRecord, Files]] = {
    "it is listed, but nobody installed it": (not_required(name="amqplib"), WORKER),
    "it is listed for development only": (
        not_required(),
        {**WORKER, "package.json": EXPRESS.replace('"jest"', '"pino"')},
    ),
    "the root of the workspace lists it": (
        not_required("/app/packages/mailer/index.js"),
        {
            "packages/mailer/index.js": REQUIRES,
            "packages/mailer/package.json": '{"dependencies": {"ws": "*"}}',
            "package.json": '{"dependencies": {"pino": "*"}}',
        },
    ),
    "a file of the project is missing": (not_required(name="./settings"), WORKER),
    "an unknown package, perhaps a private one": (
        not_required(name="shop-utils"),
        {**WORKER, "src/worker.js": "const utils = require('shop-utils')\n"},
    ),
    "the package is optional": (
        not_required(),
        {**WORKER, "src/worker.js": "let pino\ntry {\n  pino = require('pino')\n} catch {}\n"},
    ),
    "a test needs it": (
        not_required("/app/__tests__/worker.js"),
        {"__tests__/worker.js": REQUIRES, "package.json": EXPRESS},
    ),
    "a library needs it": (not_required("/app/node_modules/other/index.js"), WORKER),
    "the name stands for a file of the project": (
        not_required(),
        {**WORKER, "tsconfig.json": '{"compilerOptions": {"baseUrl": "src"}}', "src/pino/index.ts": ""},
    ),
    "Bun": (not_required(), {**WORKER, "bun.lock": "{}"}),
    "broken package.json": (not_required(), {**WORKER, "package.json": EXPRESS[:-4]}),
}


@pytest.mark.parametrize("layout", LEFT_ALONE)
def test_project_is_left_alone_if_the_cause_is_not_certain(layout: str) -> None:
    record, files = LEFT_ALONE[layout]
    assert find_fix(record, Checkout(files)) is None
