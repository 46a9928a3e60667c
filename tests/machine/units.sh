#!/bin/sh
# Run by show.sh as root in the machine, before and after a reboot: each failed run of a service counts once.
# /dist/previous has the .deb of the last release without the watcher.
set -eu
PYTHON=/usr/lib/error-aggregator/bin/python
WATCHER=error-aggregator-units
CURSOR=/var/lib/$WATCHER/cursor
. /src/tests/machine/checks.sh

dora() { setpriv --reuid dora --regid dora --init-groups env HOME=/home/dora XDG_RUNTIME_DIR=/run/user/1500 "$@"; }
settle() { # the watcher works in order, so afterwards it has handled all earlier failures
    total=$(counted marker)
    break_service marker 1
    await 'counted marker' $((total + 1))
    await 'systemctl list-units --no-legend "error-aggregator-failed@*" | wc -l' 0
}
expect() { for pair; do await "counted ${pair%=*}" "${pair#*=}"; done; }

if [ "$1" = after ]; then
    say "crashes from before the reboot count, and the watchers start by themselves"
    await "dora systemctl --user is-active $WATCHER" active
    systemctl start follower
    break_service own 1 dora
    settle
    expect worker=11 own=4 limit=3 exempt=0 talker=3

    say "the watcher goes on if the journal has lost its position, or the file is damaged"
    systemctl stop $WATCHER
    journalctl --quiet --rotate --vacuum-time=1us
    systemctl start $WATCHER
    break_service worker 1
    expect worker=12
    systemctl stop $WATCHER
    echo nonsense >$CURSOR
    systemctl start $WATCHER
    settle
    expect worker=12

    say "enabling does not report the past"
    aggregator units disable --all
    [ "$(systemctl is-active $WATCHER)" = inactive ] || fail "the watcher runs without a task"
    break_service worker 1
    aggregator units enable worker marker
    settle
    expect worker=12

    say "removal stops the watchers"
    dpkg --remove error-aggregator
    await 'pgrep -cf "[u]nit_watcher"' 0
    [ -z "$(find /usr /etc/systemd /var/lib -name "*$WATCHER*")" ] || fail "files are left"
    say "all as it should be"
    exit
fi

say "the previous release reports all services but one, and one of a user"
dpkg --install /dist/previous/*.deb
for each in worker exempt marker; do restarting $each; done
service once 'ExecStart=/bin/ls /no/such'
aggregator units enable --all
aggregator units disable exempt
useradd --create-home --uid 1500 --groups error-aggregator dora
# This Debian lacks pam_systemd, which sets the variable.
printf '%s\n' '[Service]' 'Environment=XDG_RUNTIME_DIR=/run/user/%i' |
    install -D -m 644 /dev/stdin /etc/systemd/system/user@.service.d/runtime.conf
restarting own
mv /etc/systemd/system/own.service /etc/systemd/user
systemctl add-wants --quiet multi-user.target user@1500.service
systemctl start user@1500
dora aggregator units enable --user own
systemctl start once
expect once=1

say "after the upgrade they are watched, without a further command"
dpkg --install /dist/error-aggregator_*.deb
break_service worker 3
break_service exempt 1
break_service own 2 dora
settle
expect worker=3 own=2 exempt=0 once=1
aggregator doctor --offline --verbose | grep -A2 $WATCHER || fail "doctor does not know the watcher"
ps -o rss,args -p "$(systemctl show --value -p MainPID $WATCHER)"

say "a run counts once with OnFailure=, the start limit, the library and exec"
limit='Restart=always
[Unit]
StartLimitBurst=3
StartLimitIntervalSec=1h'
service limit 'ExecStart=/bin/ls /no/such' "$limit"
service library "ExecStart=$PYTHON -c \"import aggregator; aggregator.install('library'); 1 / 0\"" "$limit"
service wrapped 'ExecStart=/usr/bin/aggregator exec --service wrapped -- ls /no/such' "$limit"
service hasty ExecStart=/bin/true "$limit"
service early 'ExecStartPre=/usr/bin/aggregator exec --service early -- ls /no/such' ExecStart=/bin/true
service quiet ExecStart=/bin/false LogLevelMax=err
set -- limit library wrapped hasty early quiet once
systemctl start "$@" 2>/dev/null || true
for each; do await "systemctl is-active $each" failed; done
systemctl start limit 2>/dev/null || true
aggregator units report once
for _ in 1 2; do systemd-run --quiet --wait nice head /no/such || true; done
systemd-run --quiet --wait --description='Read the ledger' tail /no/such || true
printf '%s\n' MESSAGE=Failed MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c UNIT=worker.service UNIT_RESULT=timeout \
    "INVOCATION_ID=$(systemd-id128 new)" | dora logger --journald
settle
aggregator errors
expect limit=3 library=3 wrapped=3 hasty=1 early=1 quiet=1 once=2 head=2 tail=1 worker=3

say "a killed or stopped watcher catches up, even from an older position and without the node"
cp $CURSOR /root/cursor
break_service worker 3
systemctl kill --signal=KILL $WATCHER
expect worker=6
systemctl stop $WATCHER
aggregator doctor --offline | grep -A3 'is not running' || fail "doctor does not miss the watcher"
systemctl stop 'error-aggregator*.socket' error-aggregator
break_service worker 3
cp /root/cursor $CURSOR
systemctl start $WATCHER
await 'grep -l worker.service /var/spool/error-aggregator/* 2>/dev/null | wc -l' 6
systemctl start error-aggregator
await 'ls -I "*.run" /var/spool/error-aggregator | wc -l' 0
settle
expect worker=9

say "follow resumes at its cursor, and a timer checks in"
service talker Type=oneshot 'ExecStart=/bin/echo ERROR the queue is stuck'
service follower 'ExecStart=/usr/bin/aggregator follow --unit talker' StateDirectory=follower
systemctl start follower
await 'ls /var/lib/follower | wc -l' 1
systemctl start talker
expect talker=1
systemctl stop follower
systemctl start talker
systemctl start follower
expect talker=2
systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 aggregator exec --every 1d --name sweep -- true
await 'aggregator jobs | grep -c sweep' 1
aggregator jobs

systemctl stop $WATCHER follower
systemctl start talker
dora systemctl --user stop $WATCHER
break_service worker 2
break_service own 1 dora
