#!/usr/bin/env bash
# Rekeys by multicast, from three key servers to two members over a WAN that carries the group (here a bridge): under ping, with a
# datagram lost, with the primary killed, and while the transport changes there and back. Nobody registers again, no packet is lost.
set -u
E2E=qmr
. "$(dirname "$0")/../../lib/e2e.sh"

group=239.1.1.1
transport() { # WORDS [ACK]: of the file of the first key server, which is told to read it
    sed -i "s|hash = \"sha256\";[^}]*}|hash = \"sha256\"; ${2:-} }|" "$NETLAB_DIR/ksd1.conf"
    sed -i "s|rekey = {.*|rekey = { $1 retransmit_s = 1; retransmit_count = 2; activation_s = 2; deactivation_s = 4; };|" \
        "$NETLAB_DIR/ksd1.conf"
    [ ! -f "$NETLAB_DIR/ksd1.pid" ] || kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
}
ask() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" show crypto gdoi "${@:2}"; }
taken() { ask "$1" json | jq .rekeys.received; }
has_joined() { netlab_in "gm$1" ip maddress show dev wan0 | grep -q "$group"; }
has_left() { ! has_joined "$1"; }
takes() { [ "$(taken "$1")" -ge "$2" ]; }
more_for_both() { # N: more rekeys from now on
    local one two
    one=$(taken 1) two=$(taken 2)
    netlab_wait 60 takes 1 $((one + $1)) && netlab_wait 60 takes 2 $((two + $1))
}

netlab_up 2 3
e2e_one_lan ks1 ks2 ks3 gm1 gm2
netlab_psk > /dev/null
# The first key server's file is made by netlab_cluster; what differs is laid into it as soon as it is there.
eval "made_$(declare -f netlab_ksd_conf)"
netlab_ksd_conf() {
    made_netlab_ksd_conf "$@"
    sed -i 's|policy = (|policy = ( { src = "10.0.0.0/8"; dst = "239.0.0.0/8"; },|' "$NETLAB_DIR/ksd1.conf"
    transport "transport = \"multicast\"; address = \"$group\";"
}
check "three key servers form one cluster" netlab_cluster 3 12 60
check "the first is primary" netlab_wait 10 netlab_is_primary 1
netlab_gm_conf 1 10.1.11.2 10.1.12.2 10.1.21.2
netlab_gm_conf 2 10.1.12.2 10.1.21.2 10.1.11.2
for n in 1 2; do
    # A policy change can delay a rekey until 5 s before these short keys expire, and an agent would register up to 5 s before.
    echo 'reregister_before_s = 3;' >> "$NETLAB_DIR/gm$n.conf"
    netlab_start_gm $n
done
check "gm1 registers at the primary" netlab_wait 30 netlab_registered 1
require "gm2 registers at a secondary" netlab_wait 30 netlab_registered 2
check "gm1 joins the group towards the WAN" netlab_wait 5 has_joined 1
check "and not towards its LAN" bash -c "! ip netns exec '$(netlab_ns gm1)' ip maddress show dev lan0 | grep -q $group"

netlab_start ping12 h1 ping -D -i 0.02 192.168.14.10
netlab_start ping21 h2 ping -D -i 0.02 192.168.13.10
netlab_capture pushes wan br0
check "rekeys come by multicast" more_for_both 6
check "with a new KEK, too" netlab_wait 60 e2e_log_at_least gm1 SA_KEK_UPDATED 1
check "the member says to which group" e2e_log_at_least gm1 "Received Rekey for group G1 from 10.1.11.2 to $group" 6
check "and the key server" e2e_log_at_least ksd1 "Sending Multicast Rekey for group G1 from address 10.1.11.2 to $group" 6
netlab_stop pushes INT
check "none goes to a member's own address" [ "$(netlab_count "$NETLAB_DIR/pushes.pcap" \
    'udp[26] = 33 and udp[4:2] > 36 and src net 10.1.11.0/24 and not dst host 239.1.1.1')" = 0 ] # A report hint has only a header.
check "each goes out three times" bash -c "[ $(netlab_count "$NETLAB_DIR/pushes.pcap" "udp[26] = 33 and dst host $group") -ge 15 ]"

# Lost on its way to one member: the repeat brings it.
drops() { netlab_in gm1 nft list table ip loss | grep -Eq 'packets [1-9]'; }
deafen() { netlab_in gm1 nft 'table ip loss { chain in { type filter hook input priority 0; ip daddr 239.1.1.1 counter drop; }; }'; }
deafen
require "a push is lost before gm1" netlab_wait 30 drops
netlab_in gm1 nft delete table ip loss
check "the repeat brings it" netlab_wait 5 bash -c "$(declare -f ask taken); NETLAB_BIN=$NETLAB_BIN NETLAB_DIR=$NETLAB_DIR
    [ \$(ask 1 json | jq .rekeys.last_seq) = \$(ask 2 json | jq .rekeys.last_seq) ]"

transport 'transport = "unicast";'
check "another transport in the file: gm1 leaves the group" netlab_wait 20 has_left 1
check "and says so" e2e_log_at_least gm1 'Group G1 transitioned to Unicast Rekey' 1
check "rekeys come by unicast" more_for_both 2
check "to the member's address" e2e_log_at_least gm1 'Received Rekey for group G1 from 10.1.11.2 to 10.1.13.2' 2
transport "transport = \"multicast\"; address = \"$group\";" 'ack = "sha256";'
check "and back: gm1 joins again" netlab_wait 20 has_joined 1
check "rekeys come by multicast again" more_for_both 2
all_answered() { netlab_api 1 /v1/groups/G1/rekeys | json_test '[.rekeys[] | select(.acked == 2 and .retransmits == 2)] != []'; }
check "where the file asks for it both members answer, and it is repeated all the same" netlab_wait 20 all_answered
shown() { netlab_ksctl 1 show crypto gdoi ks rekey | grep -q "Multicast destination address *: $group"; }
check "ksctl shows where it goes" shown

netlab_stop ksd1 KILL
check "the primary is killed: another one multicasts on" more_for_both 2
check "from its own address" e2e_log_at_least gm1 "Received Rekey for group G1 from 10.1.12.2 to $group" 1

netlab_stop ping12 INT
netlab_stop ping21 INT
check "no packet lost from h1 to h2" e2e_each_answered ping12 1000
check "no packet lost from h2 to h1" e2e_each_answered ping21 1000
for gm in gm1 gm2; do check "$gm registered once" e2e_registered_once $gm; done

# Why somebody leaves multicast: it does not work.
e2e_start_ksd
check "the first key server is back" e2e_ready
deafen
says_why() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" explain | grep -q 'the firewall drops multicast rekeys from wan0: nft insert rule ip loss in handle [0-9]* iifname wan0 ip daddr 239.1.1.1'; }
check "a firewall that drops the group is named" says_why
ip -n "$(netlab_ns gm1)" route add 10.1.11.2 dev lan0
netlab_in gm1 sysctl -qw net.ipv4.conf.wan0.rp_filter=1
says_filter() { ask 1 | grep -q 'This router *: rp_filter drops multicast rekeys from wan0 because the route to key server 10.1.11.2 uses lan0'; }
check "so is a filter that takes it from elsewhere only" says_filter
netlab_in gm1 sysctl -qw net.ipv4.conf.wan0.rp_filter=0
ip -n "$(netlab_ns gm1)" route del 10.1.11.2 dev lan0
netlab_in gm1 nft delete table ip loss # both looks may take longer than a key lives
check "let through, rekeys come again" more_for_both 1
registrations=$(e2e_log_count gm1 GM_REGS_COMPL)
deafen
transport 'transport = "unicast";'
check "gm1 hears of unicast though the group carries nothing" netlab_wait 20 has_left 1
check "without a registration" [ "$(e2e_log_count gm1 GM_REGS_COMPL)" = "$registrations" ]
check "and takes rekeys" more_for_both 1
e2e_end
