#!/bin/sh
# Run pip on the locked packages of some extras. None of these packages needs a compiler.
# Usage: locked.sh PYTHON 'EXTRA...' install|wheel [OPTION...]     '' means all extras
set -eu
tools=$(dirname "$0") python=$1 extras=$2
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# shellcheck disable=SC2086
"$python" "$tools/requirements.py" $extras >"$work/requirements.txt"
# The constraints apply to the tools that build a package without a wheel. Pip 25.3 and later read the second variable.
grep == "$tools/../requirements.lock" | tr -d '\\' >"$work/constraints.txt"
PIP_CONSTRAINT=$work/constraints.txt PIP_BUILD_CONSTRAINT=$work/constraints.txt \
    "$python" -m pip "$@" --quiet --disable-pip-version-check --no-deps --use-pep517 -r "$work/requirements.txt"
