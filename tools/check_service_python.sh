#!/bin/sh
# Check that the service can read PYTHON. Otherwise name the remedy, and exit with status 2.
# Usage: check_service_python.sh PYTHON
set -eu
prefix=$("$1" -c 'import sys; print(sys.base_prefix)')
case $prefix/ in
/home/* | /root/*)
    echo "make: the service cannot read the Python in $prefix, because that is a home directory." >&2
    echo "Install one below /opt or /usr, and name it: make PYTHON=/opt/python/bin/python3" >&2
    exit 2
    ;;
esac
