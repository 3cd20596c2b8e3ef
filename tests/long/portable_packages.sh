#!/usr/bin/env bash
# The portable agent's .deb (branch 1) and RPM (branch 2) on Debian 13 under systemd: installation, enrolment, upgrade and removal.
# Debian's rpm knows none of the installed libraries, so it runs with --nodeps.
# shellcheck disable=SC2016,SC2317 # Scripts are expanded on the machines, and functions are called through "check".
set -u
E2E=qpp
. "$(dirname "$0")/../lib/e2e.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
command -v debootstrap > /dev/null || skip "debootstrap is not installed"
. "$root/tests/lib/machines.sh"
. "$root/tests/lib/release.sh"

main_pid() { on "gm$1" 'systemctl show -P MainPID gm-agent'; }
runs_new_agent() { different_value "$(main_pid "$1")" "$2" && on "gm$1" "test /proc/$(main_pid "$1")/exe -ef /usr/sbin/gm-agent"; } # N OLD_PID
upgrades() { # N SCRIPT
    local pid
    pid=$(main_pid "$1") && run "gm$1" "$2" && netlab_wait 20 runs_new_agent "$1" "$pid"
}
forwarding_is() { same_value "$(netlab_in gm2 sysctl -n net.ipv4.conf.wan0.forwarding)" "$1"; }
# The published source must be enough to link the agent with a modified libconfig.
source_is_complete() {
    tar -x -C "$dir" -f "$dir"/old/*_source.tar.gz && dpkg-source -x "$dir"/*-source/libconfig/*.dsc "$dir/libconfig" > /dev/null 2>&1 &&
        [ -s "$dir/libconfig/lib/libconfig.c" ] && diff -r -x libconfig -x commit.txt "$dir"/*-source "$roots/portable-work/portable-source"
}

SOURCE_DATE_EPOCH=$(($(date +%s) - 86400)) require "the packages build" portable_build "$dir/old"
require "later packages build" portable_build "$dir/new"
check "the source archive has the compiled tree and libconfig" source_is_complete
check "the RPM requires glibc 2.34 and OpenSSL 3" same_value 2 \
    "$(rpm --dbpath "$dir/rpmdb" -qp --requires "$dir"/new/*.rpm | grep -cE '^libc.so.6\(GLIBC_2.34\)|^libcrypto.so.3\(\)')"

require "a minimal Debian 13" machine_template
cp -r "$dir"/{old,new} "$dir/template/opt/"
netlab_up 2 1
netlab_psk > /dev/null
require "a key server runs" netlab_cluster 1
for n in 1 2; do require "branch $n boots" machine_start gm$n; done
require "the .deb installs" run gm1 'apt-get install /opt/old/*.deb'
require "branch 2 has rpm and the libraries" run gm2 'apt-get install --no-install-recommends rpm libnftnl11 libcap-ng0 libseccomp2'
require "the RPM installs" run gm2 'rpm -i --nodeps /opt/old/*.rpm'
for n in 1 2; do
    check "branch $n has the account, and the service is disabled" run gm$n 'getent passwd quorate-gm | grep nologin
        test "$(systemctl is-enabled gm-agent)" = disabled'
    check "it has the license notices" run gm$n 'cd /usr/share/doc/quorate-gm-agent; grep -q libnftnl copyright
        ls licenses/{GPL-3,LGPL-2.1,Apache-2.0,{libconfig,libjansson,libuv1}.copyright}'
    netlab_in gm$n sysctl -qw net.ipv4.ip_forward=1 # A gap in the rules then shows as cleartext.
    require "it enrols" run gm$n "gm-agent enrol --server 10.1.11.2 --token $(netlab_ksctl 1 enrol token G1 10.1.$((12 + n)).2 2> /dev/null) --start"
    echo '# mine' >> "$dir/gm$n/etc/default/gm-agent"
done
for n in 1 2; do require "the WAN of branch $n is watched" watch_wan $n; done
check "the sites reach each other" encrypts_without_leak 1

check "upgrading the .deb starts the new agent" upgrades 1 'apt-get install /opt/new/*.deb'
check "upgrading the RPM starts the new agent" upgrades 2 'rpm -U --nodeps /opt/new/*.rpm'
for n in 1 2; do
    check "branch $n leaked nothing" encrypts_without_leak $n
    check "its service and options are kept" run gm$n 'systemctl is-enabled gm-agent; grep "^# mine" /etc/default/gm-agent'
done

check "the .deb is purged" run gm1 'apt-get purge quorate-gm-agent; test ! -e /etc/quorate'
check "the RPM is removed, and the configuration stays" run gm2 'rpm -e quorate-gm-agent; test -s /etc/quorate/gm-agent.conf'
for n in 1 2; do
    check "branch $n reported that it is open" grep -q 'THE BRANCH IS OPEN' "$dir/gm$n.out"
    check "it has no agent, unit or other file left" run gm$n 'test "$(systemctl is-active gm-agent)" = inactive
        test -z "$(find /etc/systemd /usr -name "*gm-agent*")"'
    check "it forwards as before, and the capture shows cleartext" netlab_wait 10 sees_cleartext $n
done

check "the RPM is installed again, and uses that configuration" run gm2 'rpm -i --nodeps /opt/new/*.rpm; systemctl start gm-agent'
check "the router forwards" forwarding_is 1
on gm2 'systemctl poweroff'
check "a power-off disables forwarding" netlab_wait 30 forwarding_is 0
# A shutdown stops all processes with SIGSTOP, so a command that enters the machine meanwhile could hang.
check "and completes" timeout 120 tail --pid "${machine_pid[gm2]}" -f /dev/null
finish
