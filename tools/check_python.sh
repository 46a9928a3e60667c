#!/bin/sh
# Check that PYTHON can create the environment of a node. Otherwise name the remedy, and exit with status 2.
# Usage: check_python.sh PYTHON [FOLDER]     FOLDER is the environment, which may exist already
set -u
fail() {
    echo "make: $*" >&2
    exit 2
}
"$1" -c '' || fail "$1 does not run; install Python 3.14 or later, or name it: make PYTHON=python3.15"
"$1" -c 'import sys; sys.exit(sys.version_info < (3, 14))' ||
    fail "$1 is older than 3.14; install a newer one and name it: make PYTHON=python3.15"
"$1" -c 'import sqlite3, sys; sys.exit(sqlite3.sqlite_version_info < (3, 34))' 2>/dev/null ||
    fail "$1 lacks SQLite 3.34 or later; name a Python that has it: make PYTHON=python3.15"
# The module venv does not replace the interpreter of an existing environment.
if [ -n "${2:-}" ] && [ -x "$2/bin/python" ]; then
    "$2/bin/python" -c 'import sys; sys.exit(sys.version_info < (3, 14))' ||
        fail "the environment $2 has a Python older than 3.14; delete it, and run the command again"
fi
"$1" -c 'import ensurepip, venv' 2>/dev/null && exit 0
# Debian ships this part of the standard library as a separate package.
if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    echo "make: installing a system package with apt-get: python3-venv"
    { apt-get update -qq && apt-get install -y -qq python3-venv; } >/dev/null && exit 0
fi
fail "$1 cannot create virtual environments. As root: apt-get install python3-venv"
