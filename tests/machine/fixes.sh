#!/bin/sh
# Run by show.sh as root. After an upgrade from /dist/0.29.0, a scripted agent gets a draft under the service.
# The project installs a real package from an index on loopback. The agent must not reach another server there.
set -eu
PYTHON=/usr/lib/error-aggregator/bin/python
. /src/tests/machine/checks.sh

hub() { python3 -c "import json; print(json.load(open('/root/hub.json'))['$1'])"; }
list_drafts() {
    python3 -c 'import sys, urllib.request as u
print(u.urlopen(u.Request(sys.argv[1], headers={"Authorization": f"Bearer {sys.argv[2]}"})).read().decode())' \
        "$(hub url)/repos/acme/shop/pulls" "$(hub token)"
}

say "a repository with a bug, a package index, and a service that asks for no login"
mkdir /root/shop /root/service
cd /root/shop
printf '%s\n' 'import base58' 'def mean(numbers):' '    return sum(numbers) / len(numbers)' >cart.py
printf '%s\n' 'import unittest, cart' 'class Case(unittest.TestCase):' \
    '    def test_mean(self): self.assertEqual(cart.mean([0]), 0)' >test_cart.py
cat >agent.sh <<'END'
for no_proxy in "$no_proxy" ""; do
    NO_PROXY=$no_proxy python3 -c 'import urllib.request as u; u.urlopen("http://127.0.0.1:8002/")' 2>&1 | tail -1
done >"$TMPDIR/explanation"
sed -i 's/len(numbers)/max(len(numbers), 1)/' cart.py
sed 's/\[0\]/[]/' test_cart.py >test_empty.py
END
await 'grep -c token /root/hub.json' 1
python3 -c 'import json, os, sys, urllib.request as u
files = {name: open(name).read() for name in os.listdir()}
u.urlopen(u.Request(sys.argv[1], json.dumps({"files": files}).encode(), {"Content-Type": "application/json"}))' \
    "$(hub control)/commits"
systemd-run --quiet --unit index python3 -m http.server -b 127.0.0.1 -d /dist/wheels 8001
systemd-run --quiet --unit unprotected -p StandardError=file:/root/service.log \
    python3 -m http.server -b 127.0.0.1 -d /root/service 8002

say "0.29.0 is set up for fixes"
mkdir -p /etc/error-aggregator /etc/systemd/system/error-aggregator.service.d
cat >/etc/error-aggregator/config.toml <<END
[network]
listen = ["/ip4/127.0.0.1/tcp/4718"]
[github]
api_url = "$(hub url)"
[pulls]
repositories = ["acme/shop"]
check = ["sh", "-c", "python3 -m pip install --quiet base58 && python3 -m unittest"]
environment = ["PIP_FIND_LINKS", "PIP_NO_INDEX"]
engine = ["sh", "agent.sh"]
END
printf '%s\n' '[Service]' 'Environment=PIP_FIND_LINKS=http://127.0.0.1:8001/ PIP_NO_INDEX=1' \
    >/etc/systemd/system/error-aggregator.service.d/index.conf
hub token | install -D -m 600 /dev/stdin /etc/credstore/error-aggregator.github-token
apt-get install -y -qq /dist/0.29.0/error-aggregator_*.deb
systemctl enable --quiet --now error-aggregator-sandbox.socket
aggregator enable --github-repo acme/shop

say "the upgrade needs no further step"
apt-get install -y -qq /dist/error-aggregator_*.deb
[ ! -e /run/error-aggregator/sandbox.sock ] || fail "the old socket of the sandbox is left"
[ -L /run/error-aggregator/control.sock ] || fail "containers can use the control socket"
aggregator doctor || fail "doctor has found a problem"

say "the agent gets a draft, but does not reach the service"
touch base58.py
for _ in 1 2 3; do
    "$PYTHON" -c "import aggregator, cart; aggregator.install(service='shop'); cart.mean([])" 2>/dev/null || true
done
await 'counted shop' 3
await 'aggregator bundle --now >/dev/null; list_drafts | grep -c test_empty' 1
list_drafts | grep -o 'Connection refused' || fail "the agent has not tried the direct way"
list_drafts | grep -o 'may not reach[^"]*pulls.hosts' || fail "the agent has not tried the proxy"
[ ! -s /root/service.log ] || fail "the agent has reached the service"
say "all as it should be"
