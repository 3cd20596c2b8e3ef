#!/usr/bin/env bash
# The packages: built from this tree, looked at by lintian, installed into an empty Debian, run there by systemd, upgraded, removed, purged.
# The installation is in a chroot without a service manager, so that what is started was started by the package itself.
# QUORATE_DEB=DIR takes packages that are built already.
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
. "$root/tests/lib/check.sh"
. "$root/tests/lib/debian_base.sh"
. "$root/tests/lib/debian_boot.sh"
. "$root/tests/lib/debian_service.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
for tool in debootstrap dpkg-buildpackage dh lintian; do command -v $tool > /dev/null || skip "$tool is not installed"; done
dir=$(mktemp -d)
tree=$dir/tree
clean() {
    debian_halt
    umount -l "$tree/proc" 2> /dev/null
    rm -rf --one-file-system "$dir"
}
trap clean EXIT
trap 'exit 1' INT TERM
finish() {
    [ "$failed" = 0 ] || tail -n 30 "$dir"/*.log
    check_end
}

inside() { chroot "$tree" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive LC_ALL=C "$@"; }
quiet() { "$@" >> "$dir/steps.log" 2>&1; }
absent() { [ ! -e "$tree$1" ]; }

# ccache and less optimization, debug information and compression save CPU time. QUORATE_LONG=1 builds the packages exactly as users do.
[ -n "${QUORATE_LONG:-}" ] || export DEB_CFLAGS_APPEND='-O1 -g1' DPKG_DEB_COMPRESSOR_LEVEL=1
build() {
    if [ -z "${QUORATE_LONG:-}" ] && command -v ccache > /dev/null; then
        local -x CMAKE_C_COMPILER_LAUNCHER=ccache CCACHE_BASEDIR=$dir CCACHE_NOHASHDIR=1 TMPDIR=$dir
        CCACHE_DIR=$(ccache --get-config cache_dir) && export CCACHE_DIR # debhelper replaces HOME.
    fi
    if [ -n "${QUORATE_DEB:-}" ]; then cp -r "$QUORATE_DEB" "$dir/deb"; else "$root/deploy/debian/build" "$dir/deb" > "$dir/build.log" 2>&1; fi
}
lint() {
    lintian --fail-on error,warning "$dir"/deb/*.changes > "$dir/lintian.log" 2>&1
    local code=$?
    grep -E '^[EW]:' "$dir/lintian.log"
    return $code
}
require "the packages build" build
[ -n "${QUORATE_DEB:-}" ] || check "lintian has nothing to say" lint
for name in quorate-server quorate-gm-agent quorate-cli; do
    deb=$(ls "$dir"/deb/${name}_*.deb)
    echo "# $name: $(($(stat -c %s "$deb") / 1000)) kB, installed $(dpkg-deb -f "$deb" Installed-Size) kB, needs $(dpkg-deb -f "$deb" Depends)"
done
newer() { # a package that is built later, from the same source
    dpkg --compare-versions "$(dpkg-deb -f "$dir"/deb/quorate-server_*.deb Version)" lt "$("$root/deploy/debian/version")"
}
check "a package that is built again is newer" newer
light() { [ "$(dpkg-deb -f "$dir"/deb/quorate-gm-agent_*.deb Installed-Size)" -le 1100 ] && ! dpkg-deb -f "$dir"/deb/quorate-gm-agent_*.deb Depends | grep -Eq 'raft|lmdb|microhttpd|curl|python|perl'; }
check "the member's package is light" light

require "an empty Debian" debian_base "$dir/base.log"
mkdir "$tree" && tar -C "$tree" -xf "$root/build/test-base.tar"
cp /etc/resolv.conf "$tree/etc/resolv.conf"
[ ! -s /etc/hosts ] || cp /etc/hosts "$tree/etc/hosts"
mount -t proc proc "$tree/proc"
mkdir "$tree/deb" && cp "$dir"/deb/quorate-{server,gm-agent,cli,doc}_*.deb "$tree/deb/"
install_all() { quiet inside apt-get update && quiet inside sh -c 'apt-get install -y --no-install-recommends /deb/*.deb'; }
require "they install from the release's main archive alone" install_all
field() { dpkg-deb -f "$dir"/deb/quorate-server_*.deb "$1"; }
if [ "$(debian_suite)" = bookworm ]; then
    check "no libraft is installed" output_lacks raft inside dpkg-query -W
    check "the package names the source of its libraft" grep -q '^raft (= 0\.22\.1-' <(field Built-Using)
else
    check "the package requires libraft 0.22.1" grep -qF 'libraft0 (>= 0.22.1)' <(field Depends)
    check "and rejects later versions" grep -qF 'libraft0 (<< 0.22.1+~)' <(field Depends)
fi
check "the copyright file has libraft's license" grep -q 'common-licenses/LGPL-3' "$tree/usr/share/doc/quorate-server/copyright"
has_notices() { # PACKAGE
    local library libraries
    libraries=$(inside dpkg-query -L "$1" | sed -n "\\|/s\\?bin/.|s|^|$tree|p" | xargs readelf -d 2> /dev/null | grep -oP 'NEEDED.*\[\Klib[^.]*')
    for library in ${libraries:-none}; do
        grep -q "^  $library " "$tree/usr/share/doc/$1/copyright" || { echo "# no notice for $library"; return 1; }
    done
}
for name in quorate-server quorate-gm-agent quorate-cli; do check "the copyright file of $name lists its libraries" has_notices $name; done
check "nothing was started" bash -c "! ls -l /proc/[0-9]*/root 2> /dev/null | grep -F ' $tree'"
check "nftables.service has the drop-in" test -s "$tree/lib/systemd/system/nftables.service.d/quorate.conf"
check "only the backup timer is enabled" \
    same_value "$(find "$tree/etc/systemd" \( -name 'ksd*' -o -name 'quorate*' -o -name 'gm-agent*' \) -printf '%f\n')" quorate-backup.timer
check "the backup key is closed to other users" same_value "$(inside stat -c '%U %G %a' /etc/quorate/backup.key)" "quorate quorate 600"
check "there is no configuration yet" absent /etc/quorate/ksd.conf
for user in quorate quorate-gm quorate-crl; do check "user $user is there" grep -q "^$user:" "$tree/etc/passwd"; done
no_login() { ! grep -E '^quorate' "$tree/etc/passwd" | grep -v ':/usr/sbin/nologin$'; }
check "and cannot log in" no_login
conffiles() { [ "$(inside dpkg-query -W -f '${Conffiles}' "$1" | awk '{print $1}')" = "$2" ]; }
check "quorate-server's conffile" conffiles quorate-server $'/etc/default/ksd\n/etc/default/quorate-timer'
check "quorate-gm-agent's conffile" conffiles quorate-gm-agent /etc/default/gm-agent
for page in man8/ksd.8 man5/ksd.conf.5 man8/gm-agent.8 man8/quorate-{hooks,timer}.8 man5/gm-agent.conf.5 man1/ksctl.1 man1/coop-learn.1; do
    check "the page $(basename $page)" test -s "$tree/usr/share/man/$page.gz"
done
has_commit() { inside "$1" --version | grep -qE "^$1 [0-9.]+ \(commit [0-9a-f]{12}\)$"; }
for program in ksd gm-agent ksctl quorate-hooks coop-learn; do check "$program --version has the commit" has_commit $program; done
for program in ksctl gm-agent; do
    check "bash completion for $program loads" quiet inside bash -c ". /usr/share/bash-completion/completions/$program && complete -p $program"
done
for page in README.md docs/install/packages.md docs/monitor/troubleshooting.md docs/openapi.json; do
    check "the manual has $page" test -s "$tree/usr/share/doc/quorate/$page"
done
check "without configuration ksd ends with 2" bash -c "chroot $tree /usr/sbin/ksd 2> /dev/null; [ \$? = 2 ]"

# The next version: the same packages, built later. repack OUT
repack() {
    local name deb
    for name in quorate-server quorate-gm-agent quorate-cli; do
        deb=$(ls "$dir"/deb/${name}_*.deb)
        rm -rf "$dir/next" && dpkg-deb -R "$deb" "$dir/next" || return 1
        sed -i "s/^Version: .*/Version: $("$root/deploy/debian/version")/" "$dir/next/DEBIAN/control"
        dpkg-deb --root-owner-group -b "$dir/next" "$1/$name-next.deb" > /dev/null || return 1
    done
}
pose_as() { sed -i "/^Package: $1\$/,/^Version:/ s/^Version: .*/Version: $2/" "$tree/var/lib/dpkg/status"; } # PACKAGE VERSION
service_checks

# Configured from the examples as the README says.
install -m 0640 "$tree/usr/share/doc/quorate-gm-agent/examples/gm-agent.conf" "$tree/etc/quorate/gm-agent.conf"
check "the member's example is a good configuration" quiet inside gm-agent -t -c /etc/quorate/gm-agent.conf
sed 's#{ peer = "10.1.14.0/24"; secret_file = "/etc/quorate/psk-14"; }#{ peer = "10.1.14.2"; secret = "another long random secret"; }#' \
    "$tree/usr/share/doc/quorate-server/examples/ksd.conf" > "$tree/etc/quorate/ksd.conf"
chmod 0640 "$tree/etc/quorate/ksd.conf"
check "ksd -t notices that the key server's is closed to its service" bash -c "! chroot $tree /usr/sbin/ksd -t > $dir/closed.log 2>&1 && grep -q 'ermission denied' $dir/closed.log"
inside chgrp quorate /etc/quorate/ksd.conf
check "the key server's is good, too" quiet inside ksd -t
check "a node key is made" quiet inside ksd --make-node-key /etc/quorate/node.key
key=$(cat "$tree/etc/quorate/node.key")
check "and left alone the second time" quiet inside ksd --make-node-key /etc/quorate/node.key
check "it is the same" [ "$(cat "$tree/etc/quorate/node.key")" = "$key" ]
mkdir -p "$tree/var/lib/quorate" && echo state > "$tree/var/lib/quorate/mark"
echo '# mine' >> "$tree/etc/default/ksd"

upgrade() { repack "$tree/deb" && quiet inside sh -c 'dpkg -i --force-confdef --force-confold /deb/*-next.deb'; }
upgrade_agent() { quiet inside sh -c 'dpkg -i /deb/quorate-gm-agent_*.deb'; }
mv "$tree/usr/sbin/gm-agent" "$dir/gm-agent"
printf '#!/bin/sh\n[ "$1" = --version ] && echo gm-agent 0.6.0\n' | install /dev/stdin "$tree/usr/sbin/gm-agent"
check "an agent of 0.6.0 is not upgraded" eval '! upgrade_agent'
check "and the package says what to do" grep -q 'cannot upgrade from 0.6.0.*Install 0.7.0 first' "$dir/steps.log"
mv "$dir/gm-agent" "$tree/usr/sbin/gm-agent"
users=$(grep ^quorate "$tree/etc/passwd")
check "an upgrade" upgrade
check "keeps the user and group IDs" same_value "$(grep ^quorate "$tree/etc/passwd")" "$users"
check "keeps the node key" [ "$(cat "$tree/etc/quorate/node.key" 2> /dev/null)" = "$key" ]
check "and the state" test -s "$tree/var/lib/quorate/mark"
check "and what was changed in a conffile" grep -q '^# mine' "$tree/etc/default/ksd"
check "and starts nothing" bash -c "! ls -l /proc/[0-9]*/root 2> /dev/null | grep -F ' $tree'"

# The member's package takes rules and routes away: not those of this machine.
inside() { unshare -n chroot "$tree" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive LC_ALL=C "$@"; }
check "removed" quiet inside apt-get remove -y quorate-server quorate-gm-agent quorate-cli
check "it is said that the branch is open" grep -q 'THE BRANCH IS OPEN' "$dir/steps.log"
check "the programs are gone" absent /usr/sbin/ksd
check "the units, too" absent /lib/systemd/system/ksd.service
check "configuration and state stay" test -s "$tree/etc/quorate/ksd.conf" -a -s "$tree/var/lib/quorate/mark"
echo secret > "$tree/etc/quorate/gm-agent.conf.psk" # as enrol writes it
check "purged" quiet inside apt-get purge -y quorate-doc quorate-server quorate-gm-agent quorate-cli
check "only the backup key remains, for backups kept elsewhere" same_value "$(ls -A "$tree/etc/quorate")" backup.key
rm -r "$tree/etc/quorate"
for path in /var/lib/quorate /etc/default/ksd /etc/default/gm-agent; do check "$path is gone" absent $path; done
left() { ! find "$tree/etc" "$tree/usr" "$tree/lib" "$tree/var" -name '*quorate*' -not -path '*/dpkg/*' -not -path '*/log/*' -not -path '*/apt/*' | grep .; }
check "nothing of ours is left" left
finish
