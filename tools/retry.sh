#!/bin/sh
# Run a command that downloads packages, and try it up to three times. Usage: retry.sh COMMAND...
for seconds in 2 10; do
    "$@" && exit
    echo "make: $1 has failed, and is tried again in $seconds seconds" >&2
    sleep $seconds
done
exec "$@"
