#!/bin/sh
# Run pip on a part of the lock file, and show its progress. None of these packages needs a compiler.
# Usage: locked.sh PYTHON 'NAME...' install|wheel [OPTION...]     requirements.py explains the names
# With INSTALLER=uv, `install` runs uv instead.
set -eu
tools=$(dirname "$0") python=$1 names=$2
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# shellcheck disable=SC2086
"$python" "$tools/requirements.py" $names >"$work/requirements.txt"
# The constraints apply to the tools that build a package without a wheel. Pip 25.3 and later read the second variable.
grep == "$tools/../requirements.lock" | tr -d '\\' >"$work/constraints.txt"
export PIP_CONSTRAINT="$work/constraints.txt" PIP_BUILD_CONSTRAINT="$work/constraints.txt"
set -- "$@" --no-deps --require-hashes -r "$work/requirements.txt"

if [ "$1" = install ]; then
    # With `make --jobs`, installations into one environment take turns. The lock lasts until this script ends.
    exec 9>"$(dirname "$python")/../.installing"
    "$python" -c 'import fcntl; fcntl.flock(9, fcntl.LOCK_EX)'
    if [ "${INSTALLER:-}" = uv ]; then
        uv pip "$@" --python "$python" --build-constraint "$work/constraints.txt" && exit
        echo "make: uv failed. To use pip and its settings instead, add INSTALLER=pip to the make command." >&2
        exit 1
    fi
fi

# Pip prints several lines for each package, and one is enough. A file carries its failure out of the pipeline.
{ "$python" -m pip "$@" --disable-pip-version-check --use-pep517 || touch "$work/failed"; } |
    while read -r verb package _; do
        case "$verb $package" in
        Collecting*) echo "fetching $package" ;;
        "Installing collected") echo "installing the packages" ;;
        esac
    done
[ ! -e "$work/failed" ]
