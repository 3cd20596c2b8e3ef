#!/usr/bin/env bash
# "gm-agent interface" lists a LAN that was added after enrolment, edits the file safely, and refuses what cannot work.
set -u
E2E=qif NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
conf=$NETLAB_DIR/gm1.conf out=$NETLAB_DIR/out
agent() { netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$conf" "$@"; }
shows() { grep -Eqz -- "$1" "$out" || { sed 's/^/# /' "$out"; return 1; }; }
lists() { agent interface "${@:2}" > "$out" 2>&1 && shows "$1"; } # PATTERN ROLE NAME
refuses() { cp "$conf" "$conf.before" && ! agent interface "${@:2}" > "$out" 2>&1 && shows "$1" && cmp "$conf" "$conf.before" && [ ! -e "$conf.new" ]; }
reach() { netlab_in "$1" ping -nq -c 1 -W 1 192.168.14.10 > /dev/null; }

netlab_up 2 1
netlab_psk > /dev/null
require "the key server starts" netlab_cluster 1
for n in 1 2; do netlab_gm_conf $n 10.1.11.2; done
edit_agents 's|lan = \[ "lan0" \]|lan = [ "lan0" /* office */ ]|' 1
chown 1234:5678 "$conf"
chmod 640 "$conf"
for n in 1 2; do netlab_start_gm $n; done
require "the sites reach each other" netlab_wait 30 reach h1
netlab_namespace vlan
netlab_link gm1 lan1 192.168.23.1/24 vlan eth0 192.168.23.10/24
netlab_in vlan ip route add default via 192.168.23.1
netlab_in wan ip route add 192.168.23.0/24 via 10.1.13.2
check "nothing protected passes a new interface" eval '! reach vlan'
netlab_link wan backup 10.2.13.1/24 gm1 backup 10.2.13.2/24
guard_lists() { netlab_in gm1 nft list "$1" ip quorate_gdoi0_guard "$2" | grep "$3"; } # KIND NAME PATTERN
require "the agent sees an uplink that has no routes yet" netlab_wait 10 guard_lists set own 10.2.13.2
netlab_in gm1 ping -nq -c 1 -W 0.2 -I 10.2.13.2 192.168.14.10 > /dev/null 2>&1
check "its address cannot escape the ACL" guard_lists counter drop_source 'packets [1-9]'
netlab_in gm1 ip link delete backup

check "the command lists it, and says how to restart without systemd" lists 'now listed in datapath.lan.*SIGUSR2' lan lan1
check "comments are kept" grep -F 'lan = [ "lan0", "lan1" /* office */ ]' "$conf"
check "so are the owner and mode" [ "$(stat -c %u:%g:%a "$conf")" = 1234:5678:640 ]
check "a repetition still asks for the restart" lists 'already listed.*SIGUSR2' lan lan1
netlab_stop gm1
netlab_start_gm 1
check "the restarted agent serves the LAN" netlab_wait 20 reach vlan
check "a repetition then has nothing to do" output_lacks restart agent interface lan lan1

check "a missing interface is refused" refuses 'no such interface' lan lan9
check "so is an alias" refuses 'an alias cannot be listed' lan lan0:1
check "and the only uplink" refuses 'only uplink' lan wan0
check "a name moves to the other list" lists 'now listed in datapath.wan' wan lan1
check "and leaves the first" grep -F 'wan = [ "wan0", "lan1" ]; lan = [ "lan0" /* office */ ]' "$conf"
check "the only LAN stays" refuses 'only LAN' wan lan0

for n in {1..20}; do echo "link add a$n type veth peer name b$n"; done | netlab_in gm1 ip -batch -
(for n in {1..20}; do agent interface lan "a$n" > /dev/null & done; wait)
check "concurrent commands lose nothing" [ "$(grep -o '"a[0-9]*"' "$conf" | sort -u | wc -l)" = 20 ]
install -m 600 <(sed 's/"lan0"/"b20"/' "$conf") "$NETLAB_DIR/gm-agent-red.conf"
check "another instance's LAN cannot be an uplink" refuses "another instance's LAN.*gm-agent-red.conf" wan b20
check "but it can be shared" lists 'now listed' lan b20
netlab_in gm1 ip address add 192.168.33.1/24 dev b19
sed -i "s|gm1.sock|red.sock|" "$NETLAB_DIR/gm-agent-red.conf" # That instance has no stored ACL.
conf=$NETLAB_DIR/gm-agent-red.conf
ln -s gm1.conf "$NETLAB_DIR/gm-agent.conf"
check "a LAN that only another instance's ACL protects is refused" refuses "first run gm-agent -c .*gm-agent.conf interface lan b19" lan b19
rm "$NETLAB_DIR/gm-agent.conf"
conf=$NETLAB_DIR/gm1.conf

use_backend auto 1
for n in {1..6}; do agent interface wan "b$n" > /dev/null; done
check "a ninth uplink is refused if xfrm may be used" refuses 'more than 8 uplinks require backend = "user"' wan b7
use_backend user 1
mv "$conf" "$conf.target"
ln -s "$conf.target" "$conf"
check "the user backend accepts it" lists 'now listed' wan b7
check "a symbolic link is kept" test -L "$conf"
netlab_stop gm1
netlab_start_gm 1
check "the agent works with all of them" netlab_wait 20 reach h1
edit_agents "s/\"a1\"/&$(printf ', "v%d"' {1..234})/" 1
check "a full list is refused" refuses 'datapath.lan is full' lan b8
echo 'log = {' >> "$conf"
check "so is a file that does not load" refuses 'line [0-9]+: ' lan b8
e2e_end
