#!/usr/bin/env bash
# Site 2 has two routers with their own uplinks, and its host sends through gm2. The probes of one router must not vouch for the other,
# and replies that return through gm3 must raise no alarm.
set -u
E2E=qrp NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
remote=10.1.13.2 master=10.1.14.2 standby=10.1.15.2
says() { netlab_ksctl 1 "${@:2}" > "$NETLAB_DIR/out" 2>&1; grep -Eqz -- "$1" "$NETLAB_DIR/out"; } # PATTERN ARGUMENT...
shown() { "$@" || { sed 's/^/# /' "$NETLAB_DIR/out"; return 1; }; }
soon_says() { NETLAB_PATIENCE=2 shown netlab_wait 15 says "$@"; }
drop() { netlab_in wan nft "flush ruleset; table inet t { chain f { type filter hook forward priority 0; meta l4proto esp $1 drop; }; }"; }
is_quiet_during_ping() { # The ping outlasts the three samples of 2 s that raise no-replies.
    e2e_ping_start pings h2 45 30 -i 0.2 192.168.13.10 && e2e_ping_lost_none pings 45 &&
        netlab_in gm2 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf" status > /dev/null &&
        shown says '^Status: healthy' status
}
enrols() { # N
    netlab_ksctl 1 enrol token G1 "10.1.$((12 + $1)).2" |
        netlab_in "gm$1" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" enrol --server 10.1.11.2 --token - --backend user &&
        edit_agents "s|/run/quorate/gm-agent.sock|$NETLAB_DIR/gm$1.sock|" "$1"
}

netlab_up 3 1
ip -n "$(netlab_ns h3)" link set eth0 down name eth1 netns "$(netlab_ns h2)"
printf '%s\n' 'address flush dev eth0' 'link add br0 up type bridge' 'link set eth0 master br0' 'link set eth1 up master br0' \
    'address add 192.168.14.10/24 dev br0' 'route replace default via 192.168.14.1' | netlab_in h2 ip -batch -
netlab_in gm3 ip address flush dev lan0
netlab_in gm3 ip address add 192.168.14.2/24 dev lan0
# The master also has a VRRP virtual address, and each router has a router ID inside the ACL.
netlab_in gm2 ip address add 192.168.14.254/24 dev lan0
for n in 2 3; do netlab_in gm$n ip address add 192.168.255.$n/32 dev lo; done
netlab_psk > /dev/null
require "the key server starts" netlab_cluster 1
for n in 1 2 3; do
    require "router $n enrols" netlab_wait 10 enrols $n
    echo 'report_interval_s = 8;' >> "$NETLAB_DIR/gm$n.conf"
    netlab_start_gm $n
done
check "the master has written its own LAN address" grep -F 'site_address = [ "192.168.14.1" ];' "$NETLAB_DIR/gm2.conf"
require "the paths work" shown netlab_wait 30 says '^Paths: 2 working' path list

netlab_in wan ip route add 192.168.14.10/32 via $standby
check "replies through the other router raise no alarm" is_quiet_during_ping

netlab_in wan ip route replace 192.168.14.0/24 via $standby
drop "iifname gm2"
netlab_start lost h2 ping -q -i 0.5 -w 120 192.168.13.10
check "a check names the router whose ESP is lost" shown says "Broken: no probe from $master arrives at $remote" path $master $remote
check "also if it names the other router" shown says "Broken: no probe from $master arrives at $remote" path 192.168.13.10 $standby
check "the routine path is not listed as working" soon_says "unverified .*192.168.14.0/24. -> $remote" path list
check "the loss is reported although no probe is routed to that router" soon_says "$master.*no ESP is received" status

netlab_stop lost
netlab_in wan nft flush ruleset
netlab_in wan ip route replace 192.168.14.0/24 via $master
check "after the repair, both routers pass the check" shown says 'arrive in both directions' path $standby $remote
check "the alarm ends without a host's traffic" soon_says '^Status: healthy' status
check "the routine path works again" soon_says '^Paths: 2 working' path list
e2e_end
