# shellcheck shell=bash
# entries.sh - a policy of 123 entries, some of which deny, in the kernel's IPsec: what tests/e2e/agent/entries.sh shows of the user data path.
. /suite/sites.sh
NETLAB_QUICK=1 # keys change within seconds

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf aes256-sha256
one="192.168.13.10/32" other="192.168.14.11/32"
entries="{ action = \"deny\"; src = \"$one\"; dst = \"$other\"; }, { action = \"deny\"; src = \"$other\"; dst = \"$one\"; },"
entries="$entries { action = \"deny\"; protocol = \"udp\"; dst_port = 5300; },"
for ((i = 1; i <= 119; i++)); do entries="$entries { src = \"10.200.$i.0/24\"; dst = \"10.201.0.0/16\"; },"; done
sed -i "s|policy = ( |&$entries |" "$NETLAB_DIR/ksd1.conf"
for i in 1 2; do
    netlab_gm_conf $i 10.1.11.2
done
start_all 1 2
ip -n "$(netlab_ns h2)" addr add 192.168.14.11/24 dev eth0
denied() { netlab_in h1 ping -q -c 3 -i 0.1 -W 2 192.168.14.11 | grep -q ' 0% packet loss'; }
say() { netlab_in h1 bash -c "echo x > /dev/udp/192.168.14.10/$1"; }
hosts='net 192.168.0.0/16 and not ip proto 50'

check "what the last entry permits is answered" pings 1 2
check "and leaves as ESP alone" [ "$(seen wan gm1 "$hosts" pings 1 2)" = 0 ]
check "what the first two deny is answered" denied
check "and is in clear, both ways" [ "$(seen wan gm1 "$hosts and icmp" denied)" = 6 ]
check "the denied port is in clear" [ "$(seen wan gm1 "$hosts and udp port 5300" say 5300)" = 1 ]
check "the next one is not" [ "$(seen wan gm1 "$hosts and udp" say 5301)" = 0 ]
check "three new keys, and all is as it was" rolls 3
check "what is permitted is answered" pings 1 2
check "and leaves as ESP alone still" [ "$(seen wan gm1 "$hosts" pings 1 2)" = 0 ]
check "what is denied is in clear still" [ "$(seen wan gm1 "$hosts and icmp" denied)" = 6 ]
suite_end
