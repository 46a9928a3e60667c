#!/bin/sh
# What an operator does, on a clean Debian in which systemd is process 1: install, start, report, restart under load,
# break, upgrade, uninstall. Every step is checked; the first that fails ends it.
# As root, with debootstrap and systemd-nspawn (apt-get install debootstrap systemd-container).
# SHOW_DIR (/var/tmp/error-aggregator-show) keeps the clean Debian for the next time: about 600 MB.
# Usage: show.sh [build] [package] [source] [units] [kernel] [fixes]     by default all; the others use what `build` has left
set -eu
cd "$(dirname "$0")/../.."
place=${SHOW_DIR:-/var/tmp/error-aggregator-show}
base=$place/base
machine=$place/machine
dist=$place/dist
trust=/etc/ssl/certs/ca-certificates.crt # the machine trusts whom this one trusts
previous=00ccfadf # the last release without error-aggregator-units.service
# Debian 12's own Python is too old, so the machine also gets a copy of the one that runs the tests.
own_python=$(readlink -f "$("${SHOW_PYTHON:-.venv/bin/python}" -c 'import sys; print(sys.base_prefix)')")
packages=systemd,systemd-sysv,dbus,python3,python3-venv,make,netcat-openbsd,procps

say() { printf '\n\033[1m%s\033[0m\n' "$*"; }
fail() {
    echo "show-install: $*" >&2
    exit 1
}

[ "$(id -u)" = 0 ] || fail "needs root"
case $own_python in /opt/*) ;; *) fail "needs a Python that is installed below /opt" ;; esac
for each in debootstrap systemd-nspawn nsenter; do
    command -v "$each" >/dev/null || fail "$each is missing: apt-get install debootstrap systemd-container util-linux"
done

say "a clean Debian 12 without a compiler in $place"
if [ "$(cat "$base/.complete" 2>/dev/null)" != "$packages" ]; then
    rm -rf "$base"
    mkdir -p "$place"
    debootstrap --variant=minbase --include="$packages,ca-certificates" bookworm "$base" \
        "${SHOW_MIRROR:-http://deb.debian.org/debian}" >"$place/debootstrap.log" || fail "see $place/debootstrap.log"
    echo "$packages" >"$base/.complete"
fi

reset() {
    rm -rf "$machine"
    cp -a --reflink=auto "$base" "$machine"
    mkdir -p "$machine$own_python" # A Python may work only at the path that it was built for.
    cp -aT --reflink=auto "$own_python" "$machine$own_python"
    ln -s "$own_python/bin/python3" "$machine/usr/local/bin/python3"
}
# Not booted, with the network: building needs the package index.
build() {
    systemd-nspawn --quiet --directory="$machine" --register=no --keep-unit --pipe --bind-ro="$PWD:/src" \
        --bind="$dist:/dist" --bind-ro="$trust" --setenv=PIP_CERT="$trust" "$@"
}
inside() {
    nsenter -t "$leader" -m -u -i -n -p -C -r -w -- env -i HOME=/root LANG=C.UTF-8 TERM=dumb \
        PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"
}
boot() {
    say "boot, without any network"
    systemd-nspawn --quiet --directory="$machine" --register=no --keep-unit --private-network --link-journal=no \
        --bind-ro="$PWD:/src" --bind-ro="$dist:/dist" --boot >"$place/boot.log" 2>&1 &
    container=$!
    tries=0
    until leader=$(pgrep -P "$container" | head -1) && [ -n "$leader" ]; do
        tries=$((tries + 1))
        [ $tries -lt 300 ] || fail "the machine did not boot: see $place/boot.log"
        sleep 0.1
    done
    until inside systemctl is-system-running >/dev/null 2>&1; do
        tries=$((tries + 1))
        [ $tries -lt 900 ] || fail "the machine did not come up: see $place/boot.log"
        sleep 0.1
        leader=$(pgrep -P "$container" | head -1) # the first one may have been a helper of systemd-nspawn
    done
}
start_hub() { # The GitHub stand-in listens on the loopback of the machine.
    nsenter -t "$leader" -n "${SHOW_PYTHON:-.venv/bin/python}" -m tests.github --json >"$machine/root/hub.json" &
    hub=$!
}
build_release() { # The package of the commit $1 is kept in the directory $2 below /dist.
    ls "$dist/$2"/*.deb >/dev/null 2>&1 && return
    say "make package, of release $1"
    git archive --prefix=previous/ "$1" | tar -x -C "$machine/opt"
    build make --no-print-directory -C /opt/previous package DIST="/dist/$2"
}
off() {
    if [ -n "$hub" ]; then kill "$hub" 2>/dev/null || true; fi
    if [ -n "$leader" ]; then kill -s RTMIN+4 "$leader" 2>/dev/null || true; fi # systemd's word for: power off
    wait
    leader='' hub=''
}
leader='' hub=''
trap off EXIT

mkdir -p "$dist"
[ $# -gt 0 ] || set -- build package source units kernel fixes
for part; do
    reset
    case $part in
    build)
        say "make package"
        build make --no-print-directory -C /src package DIST=/dist
        ;;
    package)
        boot
        start_hub
        inside sh /src/tests/machine/package.sh
        ;;
    source)
        say "make install"
        build make --no-print-directory -C /src install
        boot
        inside sh /src/tests/machine/inside.sh
        ;;
    units)
        build_release $previous previous
        boot
        inside sh /src/tests/machine/units.sh before
        off
        boot
        inside sh /src/tests/machine/units.sh after
        ;;
    kernel)
        boot
        inside sh /src/tests/machine/kernel.sh before
        off
        boot
        inside sh /src/tests/machine/kernel.sh after
        ;;
    fixes)
        build_release c99da515 0.29.0
        boot
        start_hub
        inside sh /src/tests/machine/fixes.sh
        ;;
    *) fail "$part: expected build, package, source, units, kernel or fixes" ;;
    esac
    off
done
