#!/usr/bin/env bash
# A branch that is shaken while its hosts talk: firewalls are loaded anew, agents end and come back, policy rules, devices and addresses go away.
# Each time the hosts reach each other again within seconds, and nothing of theirs is ever on the WAN in clear. The order is drawn; SEED says from what.
# ROUNDS=160 has 20 of each kind.
set -u
E2E=qsh
. "$(dirname "$0")/../../lib/e2e.sh"

RANDOM=${SEED:=$((${QUORATE_LONG:-0} == 1 ? RANDOM + 1 : 1))}
echo "seed $SEED"
rounds=${ROUNDS:-24}
payload=5345435245542121 # SECRET!!
e2e_start 7200 86400
gm=$(netlab_ns gm1) wan=$(netlab_ns wan)
talk() { netlab_in h1 ping -q -c 1 -W 1 -p $payload 192.168.14.10; }
require "hosts reach each other" netlab_wait 10 talk
netlab_capture wire wan gm1
netlab_start there h1 ping -q -i 0.02 -p $payload 192.168.14.10
netlab_start back h2 ping -q -i 0.02 -p $payload 192.168.13.1 # the router itself answers
netlab_start own gm1 ping -q -i 0.02 -p $payload -I 192.168.13.1 192.168.14.10

shake_firewall() { netlab_in gm1 nft flush ruleset; }
shake_rules() {
    local pref
    for pref in $(ip -n "$gm" rule list | grep -o '^84[0-9]*'); do ip -n "$gm" rule del pref "$pref"; done
}
shake_restart() { netlab_stop gm1 USR2; netlab_start_gm 1; }
shake_upgrade() { # the program is another file
    rm -f "$NETLAB_DIR"/gm-agent.*
    cp "$NETLAB_BIN/gm-agent" "$NETLAB_DIR/gm-agent.$round"
    netlab_stop gm1 USR2
    netlab_start gm1 gm1 "$NETLAB_DIR/gm-agent.$round" -c "$NETLAB_DIR/gm1.conf"
}
shake_kill() { netlab_stop gm1 KILL; netlab_start_gm 1; }
shake_lan() {
    ip -n "$gm" link del lan0
    netlab_link gm1 lan0 192.168.13.1/24 h1 eth0 192.168.13.10/24
    ip -n "$(netlab_ns h1)" route add default via 192.168.13.1
}
shake_address() {
    ip -n "$gm" addr del 10.1.13.2/24 dev wan0
    ip -n "$gm" addr add 10.1.13.2/24 dev wan0
    ip -n "$gm" route replace default via 10.1.13.1
}
shake_line() {
    ip -n "$wan" link set gm1 down
    ip -n "$wan" link set gm1 up
    ip -n "$wan" route replace 192.168.13.0/24 via 10.1.13.2
    ip -n "$gm" route replace default via 10.1.13.1
}
kinds=(firewall rules restart upgrade kill lan address line)
all=()
for ((i = 0; i < rounds; i++)); do all+=("${kinds[i % ${#kinds[@]}]}"); done
for ((i = rounds - 1; i > 0; i--)); do
    k=$((RANDOM % (i + 1))) kind=${all[i]}
    all[i]=${all[k]} all[k]=$kind
done
slowest=0
for ((round = 1; round <= rounds; round++)); do
    kind=${all[round - 1]}
    echo "$(date +%T.%N) $kind"
    "shake_$kind"
    began=$(date +%s%N)
    check "$round: $kind: hosts go on" e2e_within 10 talk
    took=$((($(date +%s%N) - began) / 1000000))
    [ $took -le $slowest ] || { slowest=$took slow_kind=$kind; }
done
echo "slowest: $slowest ms, $slow_kind"
for name in there back own; do netlab_stop $name; done
netlab_stop wire INT
check "the capture has ESP" [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'ip proto 50')" -ge 100 ]
in_clear() { tcpdump -n -r "$NETLAB_DIR/wire.pcap" 'ip and src net 192.168.0.0/16 and dst net 192.168.0.0/16 and not ip proto 50' 2> /dev/null; }
none_in_clear() { [ -z "$(in_clear)" ] || { in_clear | head -n 20; return 1; }; }
check "nothing protected was on the WAN in clear" none_in_clear
check "nor a word of it" bash -c "! grep -qaF 'SECRET!!' $NETLAB_DIR/wire.pcap"
e2e_end
