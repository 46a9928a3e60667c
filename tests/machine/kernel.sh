#!/bin/sh
# Run by show.sh as root in the machine, before and after a reboot: the kernel's unit counts each message once.
# A container has no /dev/kmsg. A pipe takes its place, so that journald stores our lines as messages of the kernel.
set -eu
PYTHON=/usr/lib/error-aggregator/bin/python
UNIT=error-aggregator-kernel
. /src/tests/machine/checks.sh

serial=0
log_as_kernel() {
    [ -p /dev/kmsg ] || fail "/dev/kmsg is not our pipe"
    serial=$((serial + 1))
    printf '3,%d,1000000,-;%s\n' $serial "$1" >/dev/kmsg
    await "journalctl --boot --quiet _TRANSPORT=kernel | grep -c '^[^ ]'" $serial
}
messages() { # prints the number of counted messages, without the errors about the machine
    aggregator errors --json --service kernel | "$PYTHON" -c "import json, sys; print(
sum(row['count'] for row in json.load(sys.stdin) if ' has a ' not in row['title']))"
}
check_status() {
    aggregator machines check >/dev/null && echo 0 || echo $?
}
marked() { # prints whether the sample of the error with this text is marked as foreign
    name=$(aggregator errors --json "$1" | "$PYTHON" -c "import json, sys; print(
next(row['signature'] for row in json.load(sys.stdin) if ' has a ' not in row['title']))")
    aggregator show --json "$name" | grep -c '"foreign": true' || true
}

mkfifo -m 600 /dev/kmsg
trap "rm /dev/kmsg" EXIT
exec 3<>/dev/kmsg # journald would wait for a reader when it opens the pipe for its own log
systemctl restart systemd-journald

if [ "$1" = after ]; then
    say "the unit starts by itself, and reports the last message of the earlier boot as foreign"
    await messages 4
    await 'marked controller' 1
    await check_status 0
    log_as_kernel 'critical medium error, dev sdb, sector 4711 op 0x0:(READ)'
    await messages 5
    await 'marked medium' 0
    await check_status 1

    say "removal stops the unit"
    dpkg --remove error-aggregator
    await 'pgrep -cf "[f]ollow --kernel"' 0
    [ -z "$(find /usr /etc/systemd /var/lib -name "$UNIT*")" ] || fail "files are left"
    say "all as it should be"
    exit
fi

# The node's private /proc would show the boot id of the host, which does not change when this container reboots.
mkdir -p /etc/systemd/system/error-aggregator.service.d
printf '[Service]\nProtectProc=default\nProtectKernelTunables=no\nProtectControlGroups=no\n' \
    >/etc/systemd/system/error-aggregator.service.d/boot-id.conf

say "the kernel's unit is off until it is enabled"
dpkg --install /dist/error-aggregator_*.deb
[ "$(systemctl is-enabled $UNIT)" = disabled ] || fail "the unit is enabled by default"
systemctl enable --now $UNIT
await "ls /var/lib/$UNIT/ | grep -c 'cursor$'" 1
log_as_kernel 'NVRM: The NVIDIA GPU 0000:17:00.0\x0aNVRM: (PCI ID: 10de:2330) installed in this system has\x0aNVRM: fallen off the bus and is not responding to commands.'
await messages 1
await 'marked bus' 0
await check_status 1
await "aggregator machines check | grep -c 'device 0000:17:00'" 1
ps -o user,rss,args -p "$(systemctl show --value -p MainPID $UNIT)"

say "it resumes at its position, and uses the spool while the node is stopped"
systemctl stop $UNIT
log_as_kernel 'I/O error, dev sda, sector 4711 op 0x1:(WRITE)'
systemctl stop 'error-aggregator*.socket' error-aggregator
systemctl start $UNIT
await 'grep -l sda /var/spool/error-aggregator/* 2>/dev/null | wc -l' 1
systemctl start error-aggregator
await messages 2

say "an upgrade restarts it"
before=$(systemctl show --value -p MainPID $UNIT)
dpkg --install /dist/error-aggregator_*.deb
[ "$(systemctl show --value -p MainPID $UNIT)" != "$before" ] || fail "the unit still runs the old program"
log_as_kernel 'EXT4-fs (sda1): Remounting filesystem read-only'
await messages 3
await "aggregator machines check | grep -c ' fault: '" 2
aggregator errors

say "the node's sandbox shows the id of the boot, the mounts, the usage of disks and the PCI devices"
probe="import os; print(open('/proc/sys/kernel/random/boot_id').read(), len(open('/proc/self/mountinfo').readlines()), \
os.statvfs('/').f_blocks, os.statvfs('/var/lib/error-aggregator').f_blocks, os.path.isdir('/sys/bus'))"
service probe Type=oneshot "ExecStart=$PYTHON -c \"$probe\"" "$(sed -n '/^User=/p; /^CapabilityBoundingSet=/,/^SystemCallErrorNumber=/p' \
    /usr/lib/systemd/system/error-aggregator.service)"
systemctl start probe
await "journalctl --quiet --unit probe --output cat | grep -cE '^[0-9a-f-]{36}$'" 1
journalctl --quiet --unit probe --output cat
echo "the container's own boot id: $(cat /proc/sys/kernel/random/boot_id)"

systemctl stop $UNIT
log_as_kernel 'nvme nvme0: controller is down; will reset: CSTS=0xffffffff, PCI_STATUS=0xffff'
