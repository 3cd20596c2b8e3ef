#!/usr/bin/env bash
# The member's units under a real systemd, in a virtual machine with Debian's kernel and packages: what "systemctl start, restart, stop" and
# the removal of the package do to a branch. The scripts of tests/vm/services run inside, where systemd calls them.
#   tests/e2e/packaging/services.sh [SCRIPT...]   one boot for each; the default is suite.sh enrol.sh reboot.sh
# QUORATE_AGENT_DEB=FILE tests that package instead of the agent of the build.
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
. "$root/tests/lib/check.sh"
. "$root/tests/lib/debian_base.sh"
. "$root/tests/lib/debian_machine.sh"
. "$root/tests/vm/qemu.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
cd "$root" || exit 1
for tool in qemu-system-x86_64 debootstrap cpio depmod; do command -v $tool > /dev/null || skip "$tool is not installed"; done
work=$(mktemp -d)
tree=$work/tree
clean() {
    umount -l "$tree/proc" 2> /dev/null
    rm -rf --one-file-system "$work"
}
trap clean EXIT
trap 'exit 1' INT TERM
finish() {
    [ "$failed" = 0 ] || tail -n 40 "$work"/*.log
    check_end
}

tests/vm/run.sh --prepare > "$work/prepare.log" 2>&1 || { tail -n 5 "$work/prepare.log"; skip "no binaries or no kernel for the machine"; }
programs=$(tail -n 1 "$work/prepare.log")
kernel=build/vm-kernel/6.1/root
version=$(basename "$kernel"/lib/modules/*)

require "a Debian with systemd" debian_machine

# As the package lays it out.
install -s "$programs"/{ksd,gm-agent,ksctl} "$tree/usr/sbin/"
cp -r deploy/systemd/{gm-agent*.service,nftables.service.d} "$tree/lib/systemd/system/"
for script in prerm postinst; do grep -v '#DEBHELPER#' deploy/debian/quorate-gm-agent.$script > "$tree/$script"; done
chroot "$tree" adduser --system --quiet --group --no-create-home --home /nonexistent quorate-gm
mkdir -p "$tree/etc/quorate" "$tree/suite" "$tree/lib/modules"
cp -r "$kernel/lib/modules/$version" "$tree/lib/modules/"
rm -rf "$tree/lib/modules/$version/kernel"/{sound,drivers/{gpu,media,infiniband,scsi,ata,nvme,hv},fs}
depmod -b "$tree" "$version" 2> /dev/null
gcc -O1 -static tests/vm/netns_exec.c -o "$tree/usr/bin/netns_exec"
cp deploy/netlab.sh tests/lib/check.sh tests/vm/guest/lib.sh tests/vm/services/*.sh docs/network/firewall.md "$tree/suite/"
require "enrolment's settings are known" tests/vm/sites_files.sh "$programs" "$tree/suite"

# package NAME VERSION SOURCE PROGRAM: the agent with the units and maintainer scripts of a source tree.
package() {
    local dir=$work/package$1 script
    install -Ds "$4" "$dir/usr/sbin/gm-agent"
    install -Dm 644 -t "$dir/lib/systemd/system" "$3"/deploy/systemd/gm-agent*.service
    for script in "$3"/deploy/debian/quorate-gm-agent.{pre,post}*; do install -D "$script" "$dir/DEBIAN/${script##*.}"; done
    [ ! -e "$dir/DEBIAN/preinst" ] || sed -i "/^#UPGRADE_CHECK#$/r $3/deploy/debian/upgrade-check.sh" "$dir/DEBIAN/preinst"
    printf '%s\n' 'Package: quorate-gm-agent' "Version: $2" 'Architecture: amd64' 'Maintainer: Quorate' 'Description: test' > "$dir/DEBIAN/control"
    dpkg-deb -Znone -b "$dir" "$tree/suite/$1.deb" > /dev/null
}
if [[ ${*:-suite.sh} = *suite.sh* ]] && { released=$(tests/lib/released.sh) || [ -n "${CI:-}" ]; }; then
    install -s "$released/gm-agent" "$tree/suite/gm-agent-released"
    require "a package of the previous release" package previous 1 "$released/../../.." "$released/gm-agent"
fi
if [ -n "${QUORATE_AGENT_DEB:-}" ]; then
    cp "$QUORATE_AGENT_DEB" "$tree/suite/new.deb"
    require "the package's agent replaces that of the build" tar -x -C "$tree" -f <(dpkg-deb --fsys-tarfile "$tree/suite/new.deb") ./usr/sbin/gm-agent
else
    require "a package of this tree" package new 2 . "$programs/gm-agent"
fi
echo "QUORATE_LONG=${QUORATE_LONG:-0}" > "$tree/suite/environment"
cat > "$tree/lib/systemd/system/suite.service" << 'UNIT'
[Unit]
After=multi-user.target
# A script can then observe a shutdown, which waits for it.
DefaultDependencies=no
Before=shutdown.target
[Service]
Type=oneshot
ExecStart=/bin/bash /suite/${SUITE}
ExecStopPost=/bin/sh -c 'echo o > /proc/sysrq-trigger'
StandardOutput=tty
StandardError=tty
TTYPath=/dev/ttyS0
TimeoutStartSec=infinity
UNIT

mkdir -p "$tree/etc/systemd/system/multi-user.target.wants"
ln -sf /lib/systemd/system/suite.service "$tree/etc/systemd/system/multi-user.target.wants/suite.service"
rm -f "$tree/etc/systemd/system/default.target.wants" "$tree"/lib/systemd/system/getty.target.wants/* "$tree"/etc/systemd/system/getty.target.wants/*
# The agent's units need neither these units nor the generators, which would run at every daemon-reload.
for name in dbus.{service,socket} {systemd-logind,e2scrub_reap,systemd-update-utmp{,-runlevel}}.service timers.target; do
    ln -s /dev/null "$tree/etc/systemd/system/$name"
done
rm "$tree"/lib/systemd/system-generators/*
ln -sf /lib/systemd/system/multi-user.target "$tree/etc/systemd/system/default.target"
ln -sf /lib/systemd/systemd "$tree/init"
(cd "$tree" && find . -xdev | cpio -o -H newc --quiet) > "$work/init.cpio" # Uncompressed, because the emulated CPU would have to inflate it.
rm -rf --one-file-system "$tree"
ls -l "$work/init.cpio" | awk '{ print "# initramfs: " int($5 / 1000000) " MB" }'

# The whole system is in memory. A script passes files to the next boot by writing a tar archive to the disk.
[ $# != 0 ] || set -- suite.sh enrol.sh reboot.sh
: > build/services.console
for script in "$@"; do
    truncate -s 128M "$work/disk"
    vm_boot "${QUORATE_VM_LIMIT_S:-900}" "$kernel" "$work/init.cpio" \
        "systemd.show_status=0 systemd.unified_cgroup_hierarchy=1 systemd.setenv=SUITE=$script" -m 1800 -drive "file=$work/disk,format=raw,if=virtio" |
        tee -a build/services.console "$work/$script.log" | grep --line-buffered -E '^(ok|NOT OK|#)'
    result=$(grep -aE '^[0-9]+ passed, [0-9]+ failed$' "$work/$script.log" | tail -n 1)
    check "$script comes to its end" [ -n "$result" ]
    passed=$((passed + $(echo "${result:-0 x 0}" | awk '{ print $1 }')))
    failed=$((failed + $(echo "${result:-0 x 0}" | awk '{ print $3 }')))
    mkdir -m 755 "$tree"
    (cd "$tree" && umask 022 && tar --warning=no-timestamp --numeric-owner -xf "$work/disk" && find . | cpio -o -H newc --quiet) >> "$work/init.cpio"
    rm -rf "$tree" "$work/disk"
done
finish
