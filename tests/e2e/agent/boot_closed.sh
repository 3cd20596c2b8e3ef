#!/usr/bin/env bash
# From the start of a branch router until its agent has keys nothing of the branch leaves in clear: "gm-agent close", which
# gm-agent-closed.service runs before there is a network, and the agent that takes over. What the WAN sees is captured all the time.
set -u
E2E=qbc
. "$(dirname "$0")/../../lib/e2e.sh"

ping_h2() { netlab_in h1 ping -q -c 2 -i 0.1 -W 1 192.168.14.10; }
close_branch() { netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" close; }
in_clear() { netlab_count "$NETLAB_DIR/$1.pcap" 'net 192.168.0.0/16 and not ip proto 50'; } # ESP has the hosts' addresses
rules() { netlab_in gm1 nft -s -t list table ip quorate_gdoi0_guard; }

netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1
netlab_gm_conf 1 10.1.11.2
netlab_gm_conf 2 10.1.11.2
netlab_in gm1 nft list tables > /dev/null 2>&1 || skip "nft does not work here"

netlab_capture open wan gm1
ping_h2 > /dev/null
netlab_stop open INT
check "a router without an agent forwards in clear" [ "$(in_clear open)" -gt 0 ]

mv "$NETLAB_DIR/psk" "$NETLAB_DIR/lost"
check "gm-agent close works although the key file is missing" close_branch
check "it has installed the guard" rules
mv "$NETLAB_DIR/lost" "$NETLAB_DIR/psk"
netlab_capture closed wan gm1
check "from then on hosts reach nobody" bash -c "! ip netns exec $(netlab_ns h1) ping -q -c 3 -i 0.1 -W 1 192.168.14.10 > /dev/null"
check "the router itself does" netlab_in gm1 ping -q -c 1 -W 2 10.1.11.2
check "once more is fine" close_branch

e2e_start_ksd
check "the key server is ready" e2e_ready
netlab_start_gm 1
netlab_start_gm 2
check "the agents register" netlab_wait 30 netlab_registered 1
check "both of them" netlab_wait 30 netlab_registered 2
check "hosts answer each other" netlab_wait 10 ping_h2
before=$(rules | grep -c rule; rules | md5sum)
check "beside an agent it leaves the rules alone" close_branch
check "they are the same" [ "$(rules | grep -c rule; rules | md5sum)" = "$before" ]
check "and hosts go on" ping_h2

# Hosts go on trying while the agent is gone: killed, or for an upgrade.
gone() { # SIGNAL
    netlab_stop gm1 "$1"
    ! ping_h2 > /dev/null
}
for signal in KILL USR2; do
    check "after SIG$signal hosts reach nobody" gone $signal
    netlab_start_gm 1
    check "until the next agent has registered" netlab_wait 30 ping_h2
done
netlab_stop closed INT
check "since it was closed nothing left in clear" [ "$(in_clear closed)" = 0 ]

# What cannot be read names no devices.
echo 'nonsense' >> "$NETLAB_DIR/gm1.conf"
netlab_stop gm1
refused() { ! close_branch 2> "$NETLAB_DIR/said"; }
check "with a configuration that cannot be read it fails" refused
check "says where, and what follows" grep -q 'ALL FORWARDING IS DISABLED' "$NETLAB_DIR/said"
check "and nothing is forwarded" [ "$(netlab_in gm1 cat /proc/sys/net/ipv4/ip_forward)" = 0 ]
sed -i /^nonsense/d "$NETLAB_DIR/gm1.conf"
netlab_start_gm 1
check "the next agent enables forwarding again" netlab_wait 30 ping_h2
e2e_end
