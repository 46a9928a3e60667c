# Functions for the scripts that run in the machine.

say() { printf '\n\033[1m%s\033[0m\n' "$*"; }
fail() {
    echo "FAILED: $*" >&2
    journalctl --no-pager -u error-aggregator.service -n 30 -o cat >&2
    exit 1
}
property() { systemctl show --value -p "$1" error-aggregator.service; }
counted() { # occurrences of a service
    aggregator errors --json | "$PYTHON" -c "
import json, sys
print(sum(row['services'].get('$1', 0) for row in json.load(sys.stdin)))"
}
await() { # until the command says so; 60 s at most
    tries=0
    until [ "$(eval "$1")" = "$2" ]; do
        tries=$((tries + 1))
        [ $tries -lt 300 ] || fail "$1: is '$(eval "$1")', should be '$2'"
        sleep 0.2
    done
}
# shellcheck disable=SC2016
load() { # reports by carol's programs, $2 of them shells, while "$1" happens; prints and checks the sums
    before=$(counted load)
    rm -f /tmp/load.stop
    setpriv --reuid carol --regid carol --init-groups "$PYTHON" /src/tests/machine/load.py /tmp/load.stop "$2" >/tmp/load.json &
    sleep 2
    eval "$1"
    sleep 2
    touch /tmp/load.stop
    wait $! || fail "the load: $(cat /tmp/load.json)"
    cat /tmp/load.json
    await 'counted load' $((before + $("$PYTHON" -c "import json; print(json.load(open('/tmp/load.json'))['sent'])")))
    echo "counted: $((  $(counted load) - before ))"
}
service() { # name, then the lines of its section [Service]
    name=$1
    shift
    printf '%s\n' '[Service]' "$@" >"/etc/systemd/system/$name.service"
}
restarting() { # a service for `break_service`; systemd never gives up on it
    printf '%s\n' 'left=$(cat "$1")' 'echo $((left - 1)) >"$1"' '[ "$left" = 0 ] || exec ls /no/such' >/opt/countdown.sh
    service "$1" 'ExecStart=/bin/sh /opt/countdown.sh /run/%N.left' Restart=on-failure '[Unit]' StartLimitIntervalSec=0
}
break_service() { # that service fails $2 times, and then ends well; $3 runs a command as its user
    echo "$2" | install -m 666 /dev/stdin "/run/$1.left"
    ${3:-} systemctl ${3:+--user} start "$1"
    await "cat /run/$1.left" -1
    await "${3:-} systemctl ${3:+--user} is-active $1" inactive
}
