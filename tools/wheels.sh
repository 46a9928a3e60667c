#!/bin/sh
# Put the wheels of the node and of all that it needs into FOLDER. They fit this Python and this CPU.
# Usage: wheels.sh PYTHON FOLDER [--no-deps]     PYTHON must have pip
set -eu
root=$(dirname "$0")/..
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
[ "${3:-}" = --no-deps ] || sh "$root/tools/locked.sh" "$1" 'node libp2p mcp' wheel --wheel-dir "$2"
echo "building the node"
# Build from a copy, because setuptools leaves files beside the source.
(cd "$root" && cp -RL aggregator node pyproject.toml README.md NOTICES.md "$work")
grep == "$root/requirements.lock" | tr -d '\\' >"$work/constraints.txt"
PIP_CONSTRAINT=$work/constraints.txt PIP_BUILD_CONSTRAINT=$work/constraints.txt \
    "$1" -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$2" "$work"
