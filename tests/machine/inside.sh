#!/bin/sh
# Run by show.sh as root in the machine, after `make install`.
set -eu
UNITS="error-aggregator.service error-aggregator.socket error-aggregator-datagram.socket"
SOCKET=/run/error-aggregator/ingest.sock
PYTHON=/usr/local/lib/error-aggregator/bin/python
. /src/tests/machine/checks.sh

say "two users who may report, one who may not"
useradd --groups error-aggregator alice
useradd --groups error-aggregator carol
useradd bob

say "start"
# shellcheck disable=SC2086
systemctl enable --quiet --now $UNITS
[ "$(property ActiveState)" = active ] || fail "it is not active"
property StatusText
ls -l /run/error-aggregator
[ "$(stat -c %U "/proc/$(property MainPID)")" = error-aggregator ] || fail "it runs as the wrong user"
systemd-analyze security error-aggregator.service --no-pager | tail -1

"$PYTHON" - <<'END' || fail "the numbers of the process are missing: the unit hides too much of /proc"
import sys

import httpx

with httpx.Client(transport=httpx.HTTPTransport(uds="/run/error-aggregator/control.sock")) as http:
    sys.exit("process_resident_memory_bytes" not in http.get("http://node/metrics").text)
END

say "found a fleet, as root: its files are the service's"
aggregator init --name show | tail -3
[ -z "$(find /var/lib/error-aggregator ! -user error-aggregator)" ] || fail "root left files there"
systemctl restart error-aggregator.service
aggregator status | sed -n '/^Node/,/^Refused/p'
aggregator peers

say "report"
runuser -u alice -- sh -c "echo '{\"message\":\"disk full\",\"service\":\"shell\"}' | nc -NU $SOCKET"
await 'counted shell' 1
runuser -u bob -- sh -c "echo '{\"message\":\"not me\"}' | nc -NU $SOCKET" && fail "bob may report"
runuser -u bob -- aggregator status 2>&1 | grep -q 'under the account that runs the node' || fail "bob may ask the node"
echo "bob is told that he may not"

say "a program of bob's leaves its error in the spool, the node takes it from there"
runuser -u bob -- "$PYTHON" -c "
import aggregator
aggregator.install(service='spooled')
aggregator.report('nobody listens to me')
aggregator.flush(2)"
ls -l /var/spool/error-aggregator
await 'counted spooled' 1
await 'ls -I "*.run" /var/spool/error-aggregator | wc -l' 0

. /src/tests/machine/jobs.sh

say "five restarts under load"
load 'for each in 1 2 3 4 5; do systemctl restart error-aggregator.service; done' 2

say "stopped and started under load: a connection starts it again"
load 'systemctl stop error-aggregator.service 2>&1 | head -2; await "property ActiveState" active' 2

say "killed under load: systemd starts it again (a shell would not know what became of its record; a worker asks)"
load 'systemctl kill --signal=KILL error-aggregator.service; sleep 1; await "property ActiveState" active' 0

say "stuck: the watchdog ends it, another takes its place"
before=$(property NRestarts)
kill -STOP "$(property MainPID)"
await 'property NRestarts' $((before + 1))
await 'property ActiveState' active
journalctl --no-pager -u error-aggregator.service -o cat | grep -m1 -i 'watchdog timeout'

say "reload: a wrong setting is refused, with the reason"
systemctl reload error-aggregator.service
cp /etc/error-aggregator/config.toml /root/config.toml
echo 'nonsense = 1' >>/etc/error-aggregator/config.toml
systemctl reload error-aggregator.service 2>/dev/null && fail "nonsense was taken over"
journalctl --no-pager -u error-aggregator.service -o cat | grep -m1 'nonsense is not a setting'
[ "$(property ActiveState)" = active ] || fail "a refused reload ended it"

say "a start with a wrong configuration is not tried again"
systemctl restart error-aggregator.service 2>/dev/null && fail "nonsense was accepted"
await 'property ActiveState' failed
await 'property Result' exit-code
cp /root/config.toml /etc/error-aggregator/config.toml
systemctl restart error-aggregator.service
[ "$(property ActiveState)" = active ] || fail "it does not come back"

say "wrong settings under load: senders wait until they are corrected"
load 'echo nonsense = 1 >>/etc/error-aggregator/config.toml
    systemctl restart error-aggregator.service 2>/dev/null && fail "nonsense was accepted"
    sleep 8
    cp /root/config.toml /etc/error-aggregator/config.toml
    systemctl restart error-aggregator.service' 2

say "a token, as a credential"
mkdir -p -m 700 /etc/credstore
(umask 077 && echo ghp_0123456789abcdefghijABCDEFGHIJ012345 >/etc/credstore/error-aggregator.github-token)
systemctl restart error-aggregator.service
aggregator status --json | grep -q 'systemd credential github-token' || fail "the token was not found"

say "the sandbox for fixes: no secret is in it, and nothing is left of a program without end"
systemctl enable --quiet --now error-aggregator-sandbox.socket
runuser -u error-aggregator -- "$PYTHON" /src/tests/machine/sandbox.py || fail "the sandbox"
await 'systemctl list-units --all --no-legend "error-aggregator-sandbox@*" | wc -l' 0
await 'pgrep -c sleep' 0

say "root in a container that mounts the sockets finds only those for reports"
[ "$(find /run/error-aggregator -type s | sort | xargs)" = "/run/error-aggregator/datagram.sock $SOCKET" ] ||
    fail "another socket is in the mounted directory"

say "systemd keeps the port for Sentry SDKs: nobody else gets it, and an event starts the node"
key=$(aggregator enable --sentry | sed -n 's|^SENTRY_DSN=http://\([0-9a-f]*\)@.*|\1|p')
systemctl stop error-aggregator.service 2>/dev/null
runuser -u bob -- python3 -c 'import socket; socket.create_server(("127.0.0.1", 9465))' 2>/dev/null &&
    fail "bob got the port"
python3 -c 'import sys, urllib.request; urllib.request.urlopen(sys.argv[1], sys.argv[2].encode(), 60)' \
    "http://127.0.0.1:9465/api/1/store/?sentry_key=$key" '{"message": "sent to a stopped node"}'
aggregator errors | grep 'sent to a stopped node' || fail "the event is lost"

say "the events that a killed node has answered are counted at its next start"
answered=$("$PYTHON" /src/tests/machine/burst.py "$key" "$(property MainPID)")
await "[ \$(counted burst) -ge $answered ] && ls /run/error-aggregator-journal | wc -l" 0
echo "answered: $answered, counted: $(counted burst)"

say "an upgrade keeps the previous program until the new one has started"
old=/usr/local/lib/error-aggregator.old
total=$(counted load)
touch /usr/local/lib/error-aggregator/first
sh /src/tools/watcher.sh remove # as in a release without it
sed -i 's|^ListenStream=.*|ListenStream=/run/error-aggregator/sandbox.sock|' \
    /usr/local/lib/systemd/system/error-aggregator-sandbox.socket # as in 0.32.0
systemctl stop error-aggregator-sandbox.socket
systemctl daemon-reload
systemctl start error-aggregator-sandbox.socket
cp /etc/error-aggregator/config.toml /root/config.toml
echo 'nonsense = 1' >>/etc/error-aggregator/config.toml
make --no-print-directory -C /src install WHEELS=/dist/wheels && fail "the failed start was not noticed"
[ -e $old/first ] || fail "the previous program is gone"
cp /root/config.toml /etc/error-aggregator/config.toml
make --no-print-directory -C /src install WHEELS=/dist/wheels
[ ! -e $old ] || fail "the previous program is still there"
[ ! -e /run/error-aggregator/sandbox.sock ] || fail "the old socket of the sandbox is left"
[ -S /run/error-aggregator-sandbox.sock ] || fail "the socket of the sandbox has not moved"
await 'counted load' "$total"
restarting worker
break_service worker 2
await 'counted worker' 2

say "doctor"
aggregator doctor --offline || fail "doctor found a problem"

say "systemd also keeps the port of a user's service"
aggregator disable --sentry
dora() { setpriv --reuid dora --regid dora --init-groups env HOME=/home/dora XDG_RUNTIME_DIR=/run/user/1500 "$@"; }
useradd --create-home --uid 1500 dora
dora install -D -m 600 /dev/null /home/dora/.config/error-aggregator/config.toml
# This Debian lacks pam_systemd, which sets the variable.
printf '%s\n' '[Service]' 'Environment=XDG_RUNTIME_DIR=/run/user/%i' |
    install -D -m 644 /dev/stdin /etc/systemd/system/user@.service.d/runtime.conf
systemctl daemon-reload
systemctl start user@1500
dora systemctl --user enable --now error-aggregator.socket error-aggregator.service
key=$(dora aggregator enable --sentry | sed -n 's|^SENTRY_DSN=http://\([0-9a-f]*\)@.*|\1|p')
dora systemctl --user stop error-aggregator.service 2>/dev/null
python3 -c 'import sys, urllib.request; urllib.request.urlopen(sys.argv[1], sys.argv[2].encode(), 60)' \
    "http://127.0.0.1:9465/api/1/store/?sentry_key=$key" '{"message": "sent to the stopped node of a user"}'
dora aggregator errors | grep 'stopped node of a user' || fail "the event for the user's node is lost"
dora aggregator disable --sentry
python3 -c 'import socket; socket.create_server(("127.0.0.1", 9465))' || fail "the port is still held"
systemctl stop user@1500
userdel --remove dora

say "uninstall"
make --no-print-directory -C /src uninstall
[ ! -e /run/error-aggregator-journal ] || fail "the journal's directory is left"
[ ! -e /run/error-aggregator-sandbox.sock ] || fail "the socket of the sandbox is left"
[ ! -e /run/error-aggregator ] || fail "/run/error-aggregator is left"
find / -xdev \( -path /proc -o -path /sys -o -path /src -o -path /dist -o -path /tmp -o -path /var/log \) -prune -o \
    -name '*error-aggregator*' -print | sort | tee /tmp/left
grep -vE '^/(etc/error-aggregator|etc/credstore/.*|var/lib/error-aggregator|var/spool/error-aggregator)$' /tmp/left &&
    fail "more is left than it said"
[ ! -L /usr/local/bin/aggregator ] || fail "the program is left"
say "all as it should be"
