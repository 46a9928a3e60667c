#!/bin/sh
# Unpacks Debian's rsyslog into the folder $1, as a reference for `make bench`. It needs no root and starts no service.
# Never fails: without rsyslog, the benchmark says which comparison is missing.
set -u
[ ! -e "$1/usr/sbin/rsyslogd" ] && command -v apt-get >/dev/null || exit 0
scratch=$(mktemp -d) || exit 0
trap 'rm -rf "$scratch"' EXIT
if ! (cd "$scratch" && apt-get download -o Acquire::Retries=0 -o Acquire::http::Timeout=10 \
    rsyslog libestr0 libfastjson4 >/dev/null 2>&1); then
    echo "make: could not download rsyslog: run \`sudo apt-get update\`, or install it" >&2
    exit 0
fi
for package in "$scratch"/*.deb; do dpkg -x "$package" "$1" || exit 0; done
