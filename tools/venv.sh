#!/bin/sh
# Create or update a virtual environment with the node.
# Usage: venv.sh PYTHON FOLDER [PIP OPTION...]     environment: WHEELS, a folder from `make package`, replaces the registry
# With INSTALLER=uv and without WHEELS, uv installs the dependencies.
set -eu
tools=$(dirname "$0") python=$1 venv=$2
shift 2
sh "$tools/check_python.sh" "$python" "$venv"
"$python" -m venv "$venv"
if [ -z "${WHEELS:-}" ]; then
    WHEELS=$(mktemp -d)
    trap 'rm -rf "$WHEELS"' EXIT
    if [ "${INSTALLER:-}" = uv ]; then
        sh "$tools/locked.sh" "$venv/bin/python" 'node libp2p mcp' install --reinstall --compile-bytecode
        sh "$tools/wheels.sh" "$venv/bin/python" "$WHEELS" --no-deps
    else
        sh "$tools/wheels.sh" "$venv/bin/python" "$WHEELS"
    fi
fi
echo "installing the node"
"$venv/bin/python" -m pip install --quiet --disable-pip-version-check --no-index --no-deps --force-reinstall "$@" "$WHEELS"/*.whl
