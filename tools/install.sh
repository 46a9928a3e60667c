#!/bin/sh
# Put the node onto a machine, or take it off again. Every path below is what the machine will see; DESTDIR, for who
# makes a package, is only where the files are put now.
# Usage: install.sh install|files|uninstall     environment: PYTHON, PREFIX (/usr/local), DESTDIR, WHEELS
#   install    the program in a virtual environment of its own, its completion scripts and man page, and the files
#   files      only the units, the sample configuration, docs, alerts
#   uninstall  all of that; state and configuration stay
set -eu
cd "$(dirname "$0")/.."
umask 022 # the service's user must read the program
python=${PYTHON:-python3}
prefix=${PREFIX:-/usr/local}
dest=${DESTDIR:-}
home=$prefix/lib/error-aggregator
bin=$prefix/bin
docs=$prefix/share/doc/error-aggregator
share=$prefix/share/error-aggregator
config=/etc/error-aggregator/config.toml
# systemd looks below /usr, /usr/local and /etc only.
case $prefix in /usr | /usr/local) lib=$prefix/lib ;; *) lib=/etc ;; esac
units=$lib/systemd/system
user_units=$lib/systemd/user
man_page=$prefix/share/man/man1/aggregator.1.gz
bash_completion=$prefix/share/bash-completion/completions/aggregator
# Debian's zsh searches vendor-completions below /usr, and site-functions only below /usr/local.
zsh_completion=$prefix/share/zsh/site-functions/_aggregator
if [ "$prefix" = /usr ] && [ -e /etc/debian_version ]; then zsh_completion=/usr/share/zsh/vendor-completions/_aggregator; fi
SERVICES="error-aggregator.service error-aggregator.socket error-aggregator-datagram.socket"
WEB=error-aggregator-web.service
KERNEL=error-aggregator-kernel.service
SENTRY=error-aggregator-sentry.socket
FAILED=error-aggregator-failed@.service
WATCHER=error-aggregator-units.service
SANDBOX="error-aggregator-sandbox.socket error-aggregator-sandbox@.service"

put() { install -D -m "${3:-644}" "$1" "$dest$2"; }

fill() { # the units name real paths; as they are, they are for a package
    sed -e "s|/usr/bin/|$bin/|g" -e "s|/usr/lib/error-aggregator|$home|g" \
        -e "s|/usr/share/doc/error-aggregator|$docs|g" "$1" >"$work/unit"
    put "$work/unit" "$2"
}

program() {
    if here; then
        sh tools/check_python.sh "$python"
        sh tools/check_service_python.sh "$python"
    fi
    echo "building $dest$home (about a minute)"
    mkdir -p "$dest$prefix/lib" "$dest$bin"
    new=$dest$home.new
    rm -rf "$new"
    INSTALLER=pip sh tools/venv.sh "$python" "$new" --no-compile
    shell_files "$new/bin/python"
    settle "$new"
    replace_program "$new"
    ln -sf ../lib/error-aggregator/bin/aggregator "$dest$bin/aggregator"
}

manual() { # The manual keeps the layout of the repository, so that its links work.
    rm -rf "$dest$docs" # An earlier release may have installed pages that no longer exist.
    find docs README.md CHANGELOG.md CONTRIBUTING.md NOTICES.md SECURITY.md -type f |
        while read -r each; do put "$each" "$docs/$each"; done
    ln -s ../../error-aggregator "$dest$docs/configs"
}

shell_files() { # The Python in $1 generates the completion scripts and the man page.
    "$1" -B -m aggregator completion bash >"$work/bash"
    "$1" -B -m aggregator completion zsh >"$work/zsh"
    "$1" -B -m tools.man_page "$docs" >"$work/man"
    gzip -9n "$work/man"
    put "$work/bash" "$bash_completion"
    put "$work/zsh" "$zsh_completion"
    put "$work/man.gz" "$man_page"
}

replace_program() {
    # A program that did not start must not take the place of the previous one.
    if [ -e "$dest$home/did-not-start" ] && [ -d "$dest$home.old" ]; then rm -rf "$dest$home"; fi
    if [ -d "$dest$home" ]; then
        rm -rf "$dest$home.old" "$dest$home/was-running"
        mv "$dest$home" "$dest$home.old"
    fi
    mv "$1" "$dest$home"
    if [ -n "$dest" ]; then rm -rf "$dest$home.old"; fi # a package has one program
}

plainly() { printf '%s' "$1" | sed 's/[][\.*^$|&]/\\&/g'; } # as sed takes it, on either side of s|…|…|

settle() { # scripts and compiled files know where they will be, not where they were made
    find "$1/bin" "$1/pyvenv.cfg" -type f -exec grep -qIF -- "$1" {} \; \
        -exec sed -i "s|$(plainly "$1")|$(plainly "$home")|g" {} +
    # Python behind a path with a space, or a long one, is started by three lines of shell: here one is enough again.
    case $home in
    *' '*) ;;
    *) find "$1/bin" -type f -exec grep -qI "^'''exec' " {} \; -exec sed -i -s "1,3c#!$home/bin/python" {} + ;;
    esac
    rm -f "$1"/lib/python*/site-packages/*.dist-info/direct_url.json
    "$1/bin/python" -m compileall -q -f -j 0 -s "$1" -p "$home" "$1/lib" || true # a file of a library may be for another Python
}

files() {
    fill systemd/error-aggregator.service "$units/error-aggregator.service"
    put systemd/error-aggregator.socket "$units/error-aggregator.socket"
    put systemd/error-aggregator-datagram.socket "$units/error-aggregator-datagram.socket"
    put systemd/error-aggregator-sentry.socket "$units/$SENTRY"
    fill systemd/error-aggregator-web.service "$units/$WEB"
    fill systemd/error-aggregator-kernel.service "$units/$KERNEL"
    fill systemd/error-aggregator-sandbox.socket "$units/error-aggregator-sandbox.socket"
    fill systemd/error-aggregator-sandbox@.service "$units/error-aggregator-sandbox@.service"
    fill systemd/error-aggregator-failed@.service "$units/$FAILED"
    fill systemd/user/error-aggregator-failed@.service "$user_units/$FAILED"
    fill systemd/error-aggregator-units.service "$units/$WATCHER"
    fill systemd/user/error-aggregator-units.service "$user_units/$WATCHER"
    fill systemd/user/error-aggregator.service "$user_units/error-aggregator.service"
    put systemd/user/error-aggregator.socket "$user_units/error-aggregator.socket"
    put systemd/user/error-aggregator-sentry.socket "$user_units/$SENTRY"
    put systemd/sysusers.conf "$lib/sysusers.d/error-aggregator.conf"
    put systemd/tmpfiles.conf "$lib/tmpfiles.d/error-aggregator.conf"
    manual
    find configs -type f | while read -r each; do put "$each" "$share/${each#configs/}"; done
    if [ -e "$dest$config" ]; then
        echo "kept: $config"
    else
        put configs/error-aggregator.toml "$config"
    fi
}

here() { [ -z "$dest" ] && [ "$(id -u)" = 0 ]; } # else somebody makes a package, which does this by itself

restart() { # The previous program stays until the new one has started.
    systemctl is-active --quiet error-aggregator.service || [ -e "$home.old/was-running" ] || return 0
    if systemctl restart error-aggregator.service; then # it returns when the node is ready
        rm -rf "$home.old" "$home/did-not-start"
        return 0
    fi
    echo "The node did not start. To see why: journalctl -u error-aggregator" >&2
    if [ -d "$home.old" ]; then
        touch "$home/did-not-start" "$home.old/was-running"
        echo "The previous program is in $home.old. To go back to it, see $docs/docs/reference/install.md" >&2
    fi
    return 1
}

begin() {
    here || return 0
    if command -v systemd-sysusers >/dev/null; then systemd-sysusers "$lib/sysusers.d/error-aggregator.conf"; fi
    if command -v systemd-tmpfiles >/dev/null; then systemd-tmpfiles --create "$lib/tmpfiles.d/error-aggregator.conf"; fi
    if command -v systemctl >/dev/null; then sh tools/watcher.sh start; fi
    if [ -d /run/systemd/system ]; then
        systemctl daemon-reload
        if [ -S /run/error-aggregator/sandbox.sock ]; then # Up to 0.32.0, the socket was in the directory that containers mount.
            systemctl try-restart error-aggregator-sandbox.socket
            rm -f /run/error-aggregator/sandbox.sock
        fi
        restart
        systemctl try-restart $WEB $KERNEL
    fi
    echo "next: systemctl enable --now $SERVICES   ($docs/docs/reference/install.md)"
}

uninstall() {
    if here; then sh tools/watcher.sh remove; fi
    if here && [ -d /run/systemd/system ]; then
        # shellcheck disable=SC2086
        systemctl disable --quiet --now $SERVICES $WEB $KERNEL $SENTRY error-aggregator-sandbox.socket 2>/dev/null || true
    fi
    rm -rf "$dest$home" "$dest$home.new" "$dest$home.old" "$dest$docs" "$dest$share"
    rm -f "$dest$bin/aggregator" "$dest$lib/sysusers.d/error-aggregator.conf" "$dest$lib/tmpfiles.d/error-aggregator.conf"
    rm -f "$dest$bash_completion" "$dest$zsh_completion" "$dest$man_page"
    rm -f "$dest$user_units/error-aggregator.service" "$dest$user_units/error-aggregator.socket" "$dest$user_units/$SENTRY"
    rm -f "$dest$units/$FAILED" "$dest$user_units/$FAILED" "$dest$units/$WATCHER" "$dest$user_units/$WATCHER"
    for each in "$dest"/etc/systemd/system/*.d/error-aggregator-failed.conf; do # from `aggregator units enable`
        if [ -e "$each" ]; then rm "$each" && rmdir --ignore-fail-on-non-empty "${each%/*}"; fi
    done
    for each in $SERVICES $WEB $KERNEL $SENTRY $SANDBOX; do rm -f "$dest$units/$each"; done
    if here && [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
    if here; then rm -rf /run/error-aggregator /run/error-aggregator-journal; fi
    if here; then rm -rf /var/lib/error-aggregator-kernel /var/lib/private/error-aggregator-kernel; fi
    echo "left, to be removed by hand: /etc/error-aggregator (configuration), /var/lib/error-aggregator (key, fleet, counts),"
    echo "/var/spool/error-aggregator (records that wait), /etc/credstore/error-aggregator.* (tokens), the account error-aggregator"
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
case ${1:-} in
install)
    program
    files
    begin
    if [ -d "$dest$home.old" ]; then echo "kept: $home.old, the previous program; remove it when the new one has started"; fi
    ;;
files)
    files
    begin
    ;;
uninstall) uninstall ;;
*)
    echo "usage: $0 install|files|uninstall" >&2
    exit 2
    ;;
esac
