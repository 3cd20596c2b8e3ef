#!/usr/bin/env bash
# A policy of 123 entries, some of which deny, as it is seen on the wire: what is denied passes in clear both ways, all else as ESP, the
# last entry counts like the first. Eight rekeys later a member starts anew, and reads the other at once.
set -u
E2E=qent NETLAB_QUICK=1
. "$(dirname "$0")/../../lib/e2e.sh"

both() { # ACTION A B [REST]: an entry each way
    echo "{ action = \"$1\"; src = \"$2\"; dst = \"$3\"; ${4:-} }, { action = \"$1\"; src = \"$3\"; dst = \"$2\"; ${4:-} },"
}
entries() {
    local i
    both deny 192.168.13.10/32 192.168.14.11/32
    echo '{ action = "deny"; protocol = "udp"; dst_port = 5300; },'
    for i in $(seq 119); do echo "{ src = \"10.200.$i.0/24\"; dst = \"10.201.0.0/16\"; },"; done
    echo "{ src = \"192.168.0.0/16\"; dst = \"192.168.0.0/16\"; }"
}
e2e_start_ksd() {
    entries | tr '\n' ' ' > "$NETLAB_DIR/entries"
    sed -i "s|policy = ( .* );|policy = ( $(cat "$NETLAB_DIR/entries") );|" "$NETLAB_DIR/ksd1.conf"
    netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
}
say() { netlab_in "$1" bash -c "echo $4 > /dev/udp/$2/$3"; }
verdict() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" trace lan "$@" json | jq -r .verdict; }
rekeyed() { netlab_ksctl 1 rekey G1 > /dev/null; }
seq_is() { [ "$(netlab_api 1 /v1/groups/G1 | jq .seq)" -ge "$1" ]; }

e2e_start 7200 86400
ip -n "$(netlab_ns h2)" addr add 192.168.14.11/24 dev eth0
check "the policy has 123 entries" [ "$(netlab_api 1 /v1/groups/G1 | jq '[.. | .entries? // empty][0] | length')" = 123 ]

netlab_capture wire wan gm1
check "what the last entry permits is answered" netlab_in h1 ping -q -c 5 -i 0.05 -W 3 192.168.14.10
check "and so is what the first two deny" netlab_in h1 ping -q -c 5 -i 0.05 -W 3 192.168.14.11
say h1 192.168.14.10 5300 clear
say h1 192.168.14.10 5301 secret
netlab_stop wire INT
wire=$NETLAB_DIR/wire.pcap
check "the denied pair is in clear, both ways" [ "$(netlab_count "$wire" 'icmp and host 192.168.14.11')" = 10 ]
check "the denied port is in clear" [ "$(netlab_count "$wire" 'udp port 5300')" = 1 ]
check "nothing else of the hosts is" [ "$(netlab_count "$wire" 'net 192.168.0.0/16 and not host 192.168.14.11 and not udp port 5300 and not esp')" = 0 ]
check "the rest went as ESP" [ "$(netlab_count "$wire" 'esp')" -ge 11 ]
check "trace says so of the first entry" [ "$(verdict icmp 192.168.13.10 192.168.14.11)" = clear ]
check "and of the last" [ "$(verdict icmp 192.168.13.10 192.168.14.10)" = protected ]

# A look before an edit tells the rekey that follows, to the octet.
netlab_ksctl 1 policy export > "$NETLAB_DIR/edit.conf"
sed -i 's/5300/5400/' "$NETLAB_DIR/edit.conf"
netlab_ksctl 1 policy apply "$NETLAB_DIR/edit.conf" --dry-run > "$NETLAB_DIR/look"
check "a dry run lists the removed and the added entry" grep -q 'Dry run against revision .*, 2 changes' "$NETLAB_DIR/look"
told=$(sed -n 's/^Rekey of group G1: \([0-9]*\) bytes, [2-9] IP fragments.*/\1/p' "$NETLAB_DIR/look")
check "and how long the rekey is: ${told:-none}" test -n "$told"
netlab_capture push wan gm1
netlab_ksctl 1 policy apply "$NETLAB_DIR/edit.conf" --yes > /dev/null
check "the edit's rekey comes" netlab_wait 20 seq_is 1
check "and is acknowledged" netlab_wait 20 e2e_log_at_least ksd1 'REKEY_DONE.*2 acknowledged' 1
netlab_stop push INT
pushed=$(tshark -r "$NETLAB_DIR/push.pcap" -Y 'ip.src == 10.1.11.2 && udp.length > 1480' -T fields -e udp.length 2> /dev/null | head -n 1)
check "it has that length: ${pushed:-none} with its header" [ "${pushed:-0}" = "$((${told:-0} + 8))" ]

for n in 2 3 4 5 6 7 8 9; do
    rekeyed
    check "rekey $n comes" netlab_wait 20 seq_is "$n"
done
netlab_stop gm2 KILL
netlab_start_gm 2
check "a member that starts anew behind eight rekeys registers" netlab_wait 30 netlab_registered 2
check "and reads the other at once, as the other does it" netlab_in h1 ping -q -c 5 -i 0.05 -W 3 192.168.14.10
check "the denied pair has stayed in clear" netlab_in h1 ping -q -c 3 -i 0.05 -W 3 192.168.14.11
finish
