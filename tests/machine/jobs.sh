# A part of inside.sh: services that fail in each way, and a log in the journal.

titled() { aggregator errors --json --service "$1" | grep -q "$2" || fail "$1: no error says '$2'"; }

say "failed services become errors, and each counts once"
printf '%s\n' 'import sys' 'def load(): return {}["rate"]' 'def save(): return [][1]' 'def send(): return 1 / 0' \
    'if sys.argv[1] == "save": import aggregator; aggregator.install("itself")' 'globals()[sys.argv[1]]()' >/opt/job.py
service copy 'ExecStart=/bin/sh -c "cp /no/such /tmp; echo Job failed; exit 3"'
service crash 'ExecStart=/bin/sh -c "kill -SEGV $$$$"'
service slow Type=oneshot 'ExecStart=/bin/tail -f /dev/null' TimeoutStartSec=1
service absent 'ExecStart=/no/such/program'
service early 'ExecStartPre=/bin/ls /no/such' ExecStart=/bin/true
service plain@ "ExecStart=$PYTHON /opt/job.py load"
service itself "ExecStart=$PYTHON /opt/job.py save"
service wrapped 'ExecStart=/usr/local/bin/aggregator exec --service wrapped -- ls /no/such'
service followed "ExecStart=$PYTHON /opt/job.py send"
service logging 'ExecStart=/bin/echo "<3>the queue is stuck"'
service exempt ExecStart=/bin/false
STATE_DIRECTORY=/tmp/follow aggregator follow --unit followed --unit logging &
follower=$!
aggregator units enable copy
systemctl start copy
await 'counted copy' 1
aggregator units enable --all
aggregator units disable exempt
systemctl start crash slow absent early plain@1 itself wrapped followed logging exempt 2>/dev/null || true
await 'counted slow' 1
await 'systemctl list-units --no-legend "error-aggregator-failed@*" | wc -l' 0
kill "$follower"
wait "$follower" || fail "follow did not end well"
aggregator errors
for each in crash absent early plain itself wrapped followed logging; do await "counted $each" 1; done
await 'counted exempt' 0
titled copy 'cannot stat'
titled crash SIGSEGV
titled slow 'timed out'
titled absent 'No such file'
titled early 'cannot access'
titled plain 'KeyError'
[ -z "$(systemctl show --value -p OnFailure error-aggregator-failed@x.service)" ] || fail "the template starts itself"
systemctl reset-failed
