#!/bin/sh
# Start or remove the watcher of failed services, for the system and all users. The .deb and `make install` run this.
# Its unit starts only where `aggregator units enable` was used.
# Usage: watcher.sh start|remove
set -u
unit=error-aggregator-units.service

in_each_manager() {
    [ -d /run/systemd/system ] || return 0
    systemctl "$@"
    for uid in $(systemctl list-units --plain --no-legend --state=running 'user@*' | sed 's/^user@\([0-9]*\).*/\1/'); do
        timeout 60 setpriv --reuid "$uid" --regid "$(id -g "$uid")" --clear-groups \
            env -i PATH=/usr/bin:/bin XDG_RUNTIME_DIR="/run/user/$uid" systemctl --user "$@"
    done
}

case $1 in
start)
    systemctl enable --quiet --no-reload $unit
    systemctl enable --quiet --global $unit
    in_each_manager daemon-reload
    in_each_manager restart $unit
    ;;
remove)
    in_each_manager disable --quiet --now $unit 2>/dev/null
    systemctl disable --quiet $unit 2>/dev/null
    systemctl disable --quiet --global $unit 2>/dev/null
    rm -rf /var/lib/error-aggregator-units
    ;;
esac
exit 0 # the node works without the watcher, and `aggregator doctor` names the problem
