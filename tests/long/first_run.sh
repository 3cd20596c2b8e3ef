#!/usr/bin/env bash
# tests/long/first_run.sh [SUITE-ACCOUNT...] - runs the README's two commands on fresh systems, and prints their times and package counts.
# SUITE is bookworm or trixie. The default is every combination with these accounts:
#   root      in a clone
#   confined  root without CAP_NET_ADMIN and CAP_SYS_ADMIN, in a shallow clone
#   user      an ordinary user in a source archive, after root has run the command that is printed
# trixie-confined and bookworm-user cannot open /dev/net/tun, so their labs run on loopback.
# Only the first setup of each suite shows the true duration of tests/run, because the others start with a copy of its compiler cache.
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
. "$root/tests/lib/check.sh"
. "$root/tests/lib/debian_root.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
mkdir -p "$roots" && caches=$(mktemp -d "$roots/first-run-caches.XXXXXX") || exit
trap 'rm -rf "$caches"' EXIT

create_system() { # SUITE ACCOUNT
    rm -rf --one-file-system "$tree"
    debian_tar "$1" "$roots/$1.tar" && mkdir -p "$tree/src" && tar -C "$tree" -xf "$roots/$1.tar" &&
        cp /etc/resolv.conf /etc/hosts "$tree/etc/" || return
    case $2 in
    root) git clone -q "$root" "$tree/src" ;;
    confined) git clone -q --depth 1 "file://$root" "$tree/src" ;;
    user) git -C "$root" archive HEAD | tar -x -C "$tree/src" && in_root "$tree" useradd -m user ;;
    esac || return
    debian_toolchain "$tree/src" || return
    [ ! -d "$caches/$1" ] || cp -aT "$caches/$1" "$cache" || return
    [ "$2" != user ] || in_root "$tree" sh -c 'chown -R user: /src ~user'
}

# This function and the next run in the fresh system.
measure() { # COMMAND...
    local began=$SECONDS packages
    packages=$(dpkg-query -W | wc -l)
    "${as[@]}" "$@" 2>&1 | tee /run/output || {
        [ "${as[0]}" = runuser ] && grep -q '^  sudo ' /run/output || return
        sed -n 's/^  sudo //p' /run/output | sh
        "${as[@]}" "$@" 2>&1 | tee /run/output
    }
    echo "# $*: $((SECONDS - began)) s, $(($(dpkg-query -W | wc -l) - packages)) packages installed"
}

follow_readme() { # SUITE-ACCOUNT
    local preset as=(env) expected='A ping crossed the WAN'
    case $1 in
    *-confined) as=(setpriv --bounding-set '-net_admin,-sys_admin') ;;
    *-user) as=(runuser -u user -- env PATH=/usr/bin) ;;
    esac
    mount -t tmpfs -o mode=755 tmpfs /dev/net
    case $1 in
    trixie-confined | bookworm-user) expected='No traffic is encrypted' ;;
    *) mknod -m 666 /dev/net/tun c 10 200 ;;
    esac
    measure deploy/lab up
    grep -q "$expected" /run/output
    measure tests/run
    for preset in release check; do
        [ "$(readelf --debug-dump=info build/$preset/bin/ksd | grep -oP 'GNU C23 \K\d+' | sort -un | head -n 1)" -ge 16 ]
    done
    "${as[@]}" deploy/lab ksctl status # The tests have not disturbed the lab.
    "${as[@]}" deploy/lab down
}

[ $# -gt 0 ] || set -- {bookworm,trixie}-{root,confined,user}
for setup; do
    [[ $setup = @(bookworm|trixie)-@(root|confined|user) ]] || { echo "unknown setup '$setup'; see the top of $0" >&2; exit 2; }
    suite=${setup%-*} account=${setup#*-} tree=$roots/first-run-$setup
    cache=$tree/$([ "$account" = user ] && echo home/user || echo root)/.cache
    check "$setup: the system is created" logged "$tree.log" create_system "$suite" "$account"
    check "$setup: both commands pass" logged "$tree.log" \
        in_root "$tree" bash -eo pipefail -c "$(declare -f measure follow_readme); follow_readme $setup"
    sed -nE '/packages installed$/p; s/^([1-9][0-9]* (passed|skipped)),.*/# \1/p' "$tree.log"
    [[ -d $caches/$suite || ! -d $cache ]] || cp -aT "$cache" "$caches/$suite"
    [ "$failed" != 0 ] || rm -rf --one-file-system "$tree"
done
check_end
