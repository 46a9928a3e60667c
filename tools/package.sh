#!/bin/sh
# Build a folder of wheels and, on Debian, a .deb. Both fit the Python and the CPU of this machine.
# Environment: DIST (dist); PYTHON (python3)
set -eu
cd "$(dirname "$0")/.."
umask 022
dist=${DIST:-dist}
python=${PYTHON:-python3}
sh tools/check_python.sh "$python"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

echo "collecting the wheels (about a minute)"
"$python" -m venv "$work/venv"
sh tools/wheels.sh "$work/venv/bin/python" "$work/wheels"
mkdir -p "$dist/wheels"
rm -f "$dist"/wheels/*.whl
mv "$work"/wheels/*.whl "$dist/wheels"
echo "built $dist/wheels: pip install --no-index --no-deps $dist/wheels/*.whl"

python=$(readlink -f "$work/venv/bin/python")
if ! command -v dpkg-deb >/dev/null; then
    echo "built no .deb, because dpkg-deb is missing"
    exit 0
fi
if ! sh tools/check_service_python.sh "$python"; then
    echo "built no .deb"
    exit 0
fi

root=$work/root
home=$root/usr/lib/error-aggregator
WHEELS=$dist/wheels PYTHON=$python PREFIX=/usr DESTDIR=$root sh tools/install.sh install >/dev/null
# postinst creates the settings. If the package owned them, dpkg would stop an upgrade to ask about them.
rm -r "${root:?}/etc" "$home"/bin/pip* "$home"/lib/python*/site-packages/pip "$home"/lib/python*/site-packages/pip-*

# Every commit is a release, so the version includes its time.
stamp=$(git log -1 --format=%ct 2>/dev/null || date +%s)
version=$("$python" -B -m aggregator --version | cut -d' ' -f2)+$(date -u -d "@$stamp" +%Y%m%d.%H%M%S)
architecture=$(dpkg --print-architecture)
install -t "$home" tools/watcher.sh
install -D -t "$root/DEBIAN" tools/debian/postinst tools/debian/prerm
depends=
if [ "${python%/*}" = /usr/bin ] && dpkg-query --search "$python" >/dev/null 2>&1; then
    depends="${python##*/}, "
else
    sed "s|@PYTHON@|$python|" tools/debian/preinst >"$work/preinst"
    install -t "$root/DEBIAN" "$work/preinst"
    echo "each machine that installs the .deb needs $python"
fi
cat >"$root/DEBIAN/control" <<END
Package: error-aggregator
Version: $version
Architecture: $architecture
Maintainer: ${DEBFULLNAME:-Local build} <${DEBEMAIL:-root@localhost}>
Installed-Size: $(du -sk "$root" | cut -f1)
Depends: ${depends}libc6 (>= $(getconf GNU_LIBC_VERSION | cut -d' ' -f2)), libgcc-s1, libstdc++6, systemd (>= 252)
Suggests: python3-venv
Section: admin
Priority: optional
Description: peer-to-peer error aggregator
 Counts the errors of programs on many machines, and creates one GitHub issue
 for each bug. This package has the service and the command line.
END
deb=$dist/error-aggregator_${version}_$architecture.deb
dpkg-deb --root-owner-group -Zxz -z1 --build "$root" "$work/built.deb" >/dev/null
rm -f "$dist"/error-aggregator_*_"$architecture.deb"
mv "$work/built.deb" "$deb"
echo "built $deb"
