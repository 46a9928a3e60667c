#!/bin/sh
# Run by show.sh as root in a machine without a compiler and without a network. /dist is from `make package`.
set -eu
PYTHON=/usr/lib/error-aggregator/bin/python
. /src/tests/machine/checks.sh

hub() { python3 -c "import json; print(json.load(open('/root/hub.json'))['$1'])"; }
fetch() { python3 -c 'import sys, urllib.request as u; print(u.build_opener(u.HTTPCookieProcessor).open(sys.argv[1]).read())' "$1"; }
first() { # a second node on this machine stands for the first machine of the fleet
    runuser -u alice -- env AGGREGATOR_NETWORK_LISTEN=/ip4/127.0.0.1/tcp/4719 \
        /opt/aggregator/bin/aggregator --config /home/alice/config.toml "$@"
}
online() { aggregator status --json 2>/dev/null | grep -oE '"online": ?[0-9]+' | tr -dc 0-9; }
crash() { # three times, and wait for the issue
    for _ in 1 2 3; do
        "$PYTHON" -c "import aggregator; aggregator.install(service='$1'); raise LookupError('no $1 today')" 2>/dev/null || true
    done
    await "counted $1" 3
    await "first bundle --now >/dev/null; fetch $(hub control)/issues | grep -c 'no $1 today'" 1
    echo "the stand-in has the issue"
}
open_page() {
    systemctl start error-aggregator-web
    await "fetch \"\$(aggregator web --show-address | grep -m1 -o 'http[^ ]*')\" 2>/dev/null | grep -c 'no $1 today'" 1
    echo "the web page shows the error"
}

! command -v cc gcc || fail "this machine has a compiler"

say "the first node, from the folder of wheels"
python3 -m venv /opt/aggregator
/opt/aggregator/bin/pip install --quiet --no-index --no-deps /dist/wheels/*.whl
await 'grep -c token /root/hub.json' 1
useradd --create-home alice
runuser -u alice -- tee /home/alice/config.toml >/dev/null <<END
[node]
directory = "/home/alice/state"
[ingest]
socket = "/home/alice/ingest.sock"
spool = ["/home/alice/spool"]
[github]
api_url = "$(hub url)"
END
first init --name show >/dev/null
(export GITHUB_TOKEN="$(hub token)" && first node) >/root/first.log 2>&1 &
await 'grep -c "node started" /root/first.log' 1
first enable --github-repo acme/shop
first invite --uses 2 --allow-loopback >/root/invitation 2>/dev/null

say "the .deb starts the service, which joins from a file"
install -D -m 600 /root/invitation /etc/error-aggregator/invitation
apt-get install -y -qq /dist/error-aggregator_*.deb
[ "$(property ActiveState)" = active ] || fail "it is not active"
await online 2
crash bread
open_page bread

say "an upgrade under load keeps the counts and the settings"
useradd --groups error-aggregator carol
echo '# mine' >>/etc/error-aggregator/config.toml
dpkg-deb --raw-extract /dist/error-aggregator_*.deb /root/next
sed -i '/^Version:/s/$/.1/' /root/next/DEBIAN/control
dpkg-deb -Znone --build /root/next /root/next.deb >/dev/null
pid=$(property MainPID)
load 'dpkg --install /root/next.deb' 1
[ "$(property MainPID)" != "$pid" ] || fail "the old program still runs"
await 'counted bread' 3
grep -q '# mine' /etc/error-aggregator/config.toml || fail "the settings were replaced"

say "removal keeps the data, and a new installation finds it"
dpkg --remove error-aggregator
await 'pgrep -c -u error-aggregator' 0
[ -z "$(find /usr /etc/systemd -name '*error-aggregator*')" ] || fail "files are left"
dpkg --install /root/next.deb
systemctl is-enabled --quiet error-aggregator || fail "it is not enabled"
await 'counted bread' 3
dpkg --purge error-aggregator
[ -e /var/lib/error-aggregator/state.db ] || fail "the data is gone"

say "one command makes a service of the wheels, which joins from a credential"
rm -r /etc/error-aggregator /var/lib/error-aggregator
PATH=/opt/aggregator/bin:$PATH PYTHON=/opt/aggregator/bin/python
install -D -m 600 /root/invitation /etc/credstore/error-aggregator.invitation
aggregator units install
systemctl enable --quiet --now error-aggregator
await online 2
crash milk
open_page milk
restarting mill
aggregator units enable mill
systemctl disable --quiet --now error-aggregator-units # as in a release without it
aggregator units install
break_service mill 2
await 'counted mill' 2

say "with a used-up invitation it counts alone, and joins under load when a new one arrives"
systemctl stop 'error-aggregator*'
rm -r /var/lib/error-aggregator
systemctl start error-aggregator
await 'aggregator status --json | grep -c "used up"' 1
aggregator status || true
pid=$(property MainPID)
await 'counted load' 0
earlier=$(first errors --json | python3 -c "import json, sys; print(sum(row['services'].get('load', 0) for row in json.load(sys.stdin)))")
# shellcheck disable=SC2016
load 'first invite --allow-loopback 2>/dev/null | install -o error-aggregator -m 600 /dev/stdin /etc/error-aggregator/invitation
    await online 2; before=$earlier' 1
[ "$(property MainPID)" = "$pid" ] || fail "the node has failed"

say "the same service becomes a light node"
first invite --light --allow-loopback >/etc/credstore/error-aggregator.invitation 2>/dev/null
systemctl stop 'error-aggregator*.socket' error-aggregator
rm /etc/error-aggregator/invitation
aggregator join </etc/credstore/error-aggregator.invitation
[ ! -e /var/lib/error-aggregator/marker.key ] || fail "it has kept the marker key"

say "a new worker joins from a light credential, and delivers its last error"
rm -r /var/lib/error-aggregator
systemctl start error-aggregator
aggregator report --service worker 'no butter today'
systemctl stop 'error-aggregator*'
await 'first errors | grep -c butter' 1
aggregator units uninstall
await 'pgrep -c -u error-aggregator' 0
[ -z "$(find /etc/systemd -name '*error-aggregator*')" ] || fail "units are left"
say "all as it should be"
