#!/usr/bin/env bash
# "cmake --install --prefix": everything lies below the prefix, the units call what lies there, systemd understands them, and the users and
# examples that they need have come along. With the programs that are built.
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
. "$root/tests/lib/check.sh"
command -v systemd-sysusers > /dev/null || skip "systemd is not installed"
build=$(dirname "${QUORATE_BIN:-$root/build/dev/bin}")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
prefix=$dir/opt/quorate
finish() { [ "$failed" = 0 ] || cat "$dir"/*.log; check_end; }

# Its own cache: another choice of the developer's does not count here.
installed() { cmake -DQUORATE_UNITDIR= "$build" && cmake --install "$build" --prefix "$prefix"; }
require "it installs" bash -c "$(declare -f installed); build=$build prefix=$prefix; installed > $dir/install.log 2>&1"
below() { ! grep -E '^-- (Installing|Up-to-date): ' "$dir/install.log" | grep -v ": $prefix/"; }
check "all of it below the prefix" below
units=$prefix/lib/systemd/system
called() { # every program of ours that a unit starts is there
    local program count=0
    while read -r program; do
        count=$((count + 1))
        [ -x "$program" ] || { echo "# $program"; return 1; }
    done < <(grep -hE '^Exec[A-Za-z]+=' "$units"/*.service | sed -E 's/^[^=]+=[-+!@]*//; s/ .*//')
    [ $count -ge 5 ]
}
check "the units call what is there" called
verified() { systemd-analyze verify --man=no "$units"/*.service 2> "$dir/verify.log"; ! grep -F "$units" "$dir/verify.log"; }
check "systemd understands them" verified
check "the drop-in of nftables.service calls the installed agent" grep -q "=-$prefix/sbin/gm-agent close" "$units/nftables.service.d/quorate.conf"
mkdir -p "$dir/root/etc"
users() { systemd-sysusers --root="$dir/root" "$prefix/lib/sysusers.d/quorate.conf" > "$dir/users.log" 2>&1; }
check "systemd-sysusers makes the users" users
known() { # each user that a unit names
    local user
    for user in $(grep -hE '^User=' "$units"/*.service | cut -d= -f2); do grep -q "^$user:" "$dir/root/etc/passwd" || return 1; done
}
check "that the units name" known
for name in ksd gm-agent; do check "$name.conf as an example" test -s "$prefix/share/doc/quorate/examples/$name.conf"; done
packed() { DESTDIR=$dir/package cmake --install "$build" --prefix /usr > "$dir/package.log" 2>&1 && test -s "$dir/package/lib/systemd/system/ksd.service" && grep -q '=/usr/sbin/ksd ' "$dir/package/lib/systemd/system/ksd.service"; }
check "with /usr the units are where packages have them" packed
finish
