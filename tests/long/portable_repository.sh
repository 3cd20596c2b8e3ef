#!/usr/bin/env bash
# A branch that was installed from the portable .deb moves to the signed repository of the same release, under traffic.
# It runs this machine's Debian release. On Debian 12, the units also move from /usr/lib to its alias /lib.
# shellcheck disable=SC2016,SC2317 # Scripts are expanded on the machines, and functions are called through "check".
set -u
E2E=qpy
. "$(dirname "$0")/../lib/e2e.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
command -v debootstrap > /dev/null || skip "debootstrap is not installed"
. "$root/tests/lib/machines.sh"
. "$root/tests/lib/release.sh"

runs_installed_agent() { on gm1 'test "/proc/$(systemctl show -P MainPID gm-agent)/exe" -ef /usr/sbin/gm-agent'; }

require "a release builds" release_build
require "the portable agent builds" portable_build "$dir/portable"
require "a minimal Debian" machine_template "$(debian_suite)"
cp "$dir"/portable/*.deb "$dir/template/opt/quorate-gm-agent.deb"
netlab_up 2 1
netlab_psk > /dev/null
require "a key server runs" netlab_cluster 1
mkdir "$dir/www"
ln -s "$release" "$dir/www/quorate"
require "the release is served" release_serve
for n in 1 2; do
    require "branch $n boots" machine_start gm$n
    require "it installs the copied package" run gm$n 'cd /opt; apt install ./quorate-gm-agent.deb'
    netlab_in gm$n sysctl -qw net.ipv4.ip_forward=1 # A gap in the rules then shows as cleartext.
    require "it enrols" run gm$n "$(netlab_ksctl 1 enrol command G1 10.1.$((12 + n)).2 2> /dev/null)"
done
require "branch 1 has a local setting" run gm1 'echo "# mine" >> /etc/default/gm-agent; sha256sum /etc/default/gm-agent /etc/quorate/* > /opt/sums'
require "its WAN is watched" watch_wan 1
require "the sites reach each other" encrypts_without_leak 1

cp "$release/quorate.sources" "$dir/gm1/etc/apt/sources.list.d/"
require "guide: use the repository" run gm1 "$(code_block docs/install/build-release.md "Use the repository")"
check "the repository's package is installed" run gm1 'dpkg-query -W quorate-gm-agent | grep -F +debian; dpkg -s quorate-archive-keyring'
check "its agent runs" netlab_wait 20 runs_installed_agent
check "no packaged file is missing" run gm1 'dpkg -L quorate-gm-agent | xargs ls -d'
check "the enrolment and the setting are kept" run gm1 'sha256sum --check /opt/sums'
check "the branch leaked nothing" encrypts_without_leak 1
on gm1 'systemctl stop gm-agent'
machine_halt gm1
require "the branch reboots" machine_boot gm1
check "the agent starts" netlab_wait 30 runs_installed_agent
check "the sites reach each other again" encrypts_without_leak 1
finish
