#!/usr/bin/env bash
# One site address serves path probes and the router's own traffic. Site 1's hosts are behind a layer-3 switch, on a link outside the ACL.
# Routers 2 and 3 form site 2. Later, they get a guest network, which the WAN does not route.
set -u
E2E=qsa
NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
out=$NETLAB_DIR/out
at() { netlab_in "$1" ip -batch - <<< "${2//; /$'\n'}"; } # NAMESPACE COMMANDS
agent() { netlab_in "gm$1" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" "${@:2}"; }
prints() { "${@:2}" > "$out" 2>&1; grep -Eqz -- "$1" "$out"; } # PATTERN COMMAND...
says() { netlab_wait 20 prints "$@" || { sed 's/^/# /' "$out"; return 1; }; }
not() { ! "$@"; }
reach() { netlab_in "$1" ping -nq -c 1 -W 1 "$2" > /dev/null; }
sends_from() { prints "src $2 " netlab_in "gm$1" ip route get "$3"; } # N SOURCE DESTINATION
is_reported() { netlab_api 1 "/v1/branches/$1" | grep -qF "$2"; }
restart_with() { # N SETTING
    netlab_stop "gm$1"
    edit_agents "s| site_address = [^;]*;||; s|^datapath = {|& $2|" "$1"
    netlab_start_gm "$1"
    netlab_wait 30 netlab_registered "$1"
}

netlab_up 3 1
at gm1 'address flush dev lan0; address add 172.31.0.1/30 dev lan0; route add 192.168.13.0/24 via 172.31.0.2'
at h1 'address add 172.31.0.2/30 dev eth0; route replace default via 172.31.0.1 src 192.168.13.10'
at gm3 'address flush dev lan0; address add 192.168.14.2/24 dev lan0'
for n in 1 2 3; do at wan "route add 192.168.255.$((n == 1 ? 1 : 3 + n)) via 10.1.$((12 + n)).2"; done
netlab_psk > /dev/null
require "the key server starts" netlab_cluster 1
for n in 1 2 3; do
    netlab_gm_conf $n 10.1.11.2
    netlab_start_gm $n
done
for n in 1 2 3; do require "router $n registers" netlab_wait 30 netlab_registered $n; done

check "ksctl status names the site without an address" says 'IPv4 paths of 10.1.13.2 are not checked.*datapath.site_address' netlab_ksctl 1 status
check "but not the family that it does not use" not grep IPv6 "$out"
check "so does gm-agent status" says 'no LAN or loopback has an IPv4 address.*datapath.site_address' agent 1 status
check "and gm-agent -t" says 'no LAN or loopback has an IPv4 address.*datapath.site_address' agent 1 -t
check "an ordinary site uses its LAN" says 'Site address: 192.168.14.1 on lan0' agent 2 -t

for n in 2 3; do
    at "gm$n" "address add 192.168.200.1/22 dev lan0; address add 192.168.255.$((3 + n))/32 dev lo"
    require "router $n is given its loopback address" restart_with $n "site_address = [ \"192.168.255.$((3 + n))/30\" ];"
done
at gm1 'address add 192.168.255.1/32 dev lo'
check "a router without a LAN in the ACL uses its loopback address" netlab_wait 10 sends_from 1 192.168.255.1 192.168.14.10
check "the router reaches the other site" netlab_wait 10 reach gm1 192.168.14.10
check "so does a router with the setting" netlab_wait 10 reach gm2 192.168.13.10
require "site 1 is reported" netlab_wait 30 is_reported 10.1.13.2 192.168.255.1
check "routers with a common prefix form one site" says 'same site' netlab_ksctl 1 path 10.1.14.2 10.1.15.2
check "probes use the same addresses" says '"ok": ?true' netlab_ksctl 1 path 192.168.13.10 192.168.14.10 --json
check "and both routers take part" json_test '.from.probe_address == "192.168.255.1" and (.to.routers | length) == 2' < "$out"
check "the notes are gone" not prints site_address eval 'netlab_ksctl 1 status; agent 1 status'

require "router 1 is given a missing address" restart_with 1 'site_address = "192.168.255.9";'
check "that is a finding" says 'site_address 192.168.255.9 is not assigned' agent 1 status
check "the automatic choice applies meanwhile" netlab_wait 10 sends_from 1 192.168.255.1 192.168.14.10
edit_agents 's/192.168.255.9/172.31.0.1/' 1
check "so is an address outside the ACL" says 'site_address 172.31.0.1 is not inside the ACL' agent 1 -t

at gm2 'address delete 192.168.200.1/22 dev lan0'
require "router 2 restarts without the setting" restart_with 2 ''
check "it prefers its LAN to its loopback address" netlab_wait 10 sends_from 2 192.168.14.1 192.168.13.10
e2e_end
