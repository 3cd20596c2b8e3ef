# shellcheck shell=bash
# returns.sh - a member with the kernel's IPsec whose device, address, key server or successor comes late or never.
# Checks "The branch encrypts, and changes nothing else" (docs/security/model.md): a stopped service lets no protected cleartext out.
. /suite/sites.sh

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf aes256-sha256
sed -i 's|secret_file = "\([^"]*\)"; }|secret_file = "\1"; names = [ "branch13.example.net" ]; }|' "$NETLAB_DIR/ksd1.conf"
sed -i 's|members = \[|members = [ "branch13.example.net",|' "$NETLAB_DIR/ksd1.conf"
for i in 1 2; do
    netlab_gm_conf $i 10.1.11.2
done
sed -i 's/address = "10.1.13.2";/name = "branch13.example.net";/' "$NETLAB_DIR/gm1.conf"
gm1() { netlab_in gm1 "$@"; }
waits() { gm-agent -c "$NETLAB_DIR/gm1.conf" show crypto gdoi | grep -q 'Waiting for'; }
lease() { # OLD NEW
    ip -n q-gm1 addr del "$1/24" dev wan0
    [ -z "$2" ] || ip -n q-gm1 addr add "$2/24" dev wan0
    [ -z "$2" ] || ip -n q-gm1 route replace default via 10.1.13.1
    [ -z "$2" ] || ip -n q-wan route replace 192.168.13.0/24 via "$2"
}
netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
ip -n q-gm1 link del wan0
start_gm 1
start_gm 2
check "without its WAN device the member waits" netlab_wait 20 waits
netlab_link wan gm1 10.1.13.1/24 gm1 wan0 10.1.13.2/24
lease 10.1.13.2 ''
check "without an address, too" netlab_wait 20 waits
ip -n q-gm1 addr add 10.1.13.2/24 dev wan0
ip -n q-gm1 route replace default via 10.1.13.1
ip -n q-wan route replace 192.168.13.0/24 via 10.1.13.2
for i in 1 2; do check "site $i is registered" netlab_wait 60 netlab_registered $i; done
[ "$failed" = 0 ] || { suite_end; exit; }
netlab_capture wire wan gm1
check "ping 1 to 2" netlab_wait 10 pings 1 2
lease 10.1.13.2 10.1.13.77
check "from another address, too" netlab_wait 20 pings 1 2
check "and back" netlab_wait 20 pings 2 1

# A restart without a key server in reach, and a firewall that is loaded meanwhile.
kill -STOP "$(cat "$NETLAB_DIR/ksd1.pid")"
ends() { gm1 ip -s xfrm state | grep -o 'expire add: .*' | sort; }
table() { gm1 nft list table ip quorate_gdoi0; }
before=$(ends)
netlab_stop gm1 USR2
check "an agent that hands over leaves keys that end soon" [ "$(ends)" != "$before" ]
gm1 nft flush ruleset
start_gm 1
check "the next one gives them the time that they had" netlab_wait 10 bash -c "[ \"\$(ip netns exec q-gm1 ip -s xfrm state | grep -o 'expire add: .*' | sort)\" = '$before' ]"
check "puts back rules that were thrown away before it came" netlab_wait 10 table
check "and hosts go on" netlab_wait 10 pings 1 2
gm1 nft flush ruleset
check "also those that are thrown away now" netlab_wait 10 table
check "and hosts go on" netlab_wait 10 pings 1 2
netlab_stop gm1 KILL
forget_keys gm1
start_gm 1
check "the same after one that was killed and left no handover" netlab_wait 10 log_at_least gm1 'taken over' 2
gm1 nft flush ruleset
check "rules come back" netlab_wait 10 table
check "and hosts go on" netlab_wait 10 pings 1 2
kill -CONT "$(cat "$NETLAB_DIR/ksd1.pid")"

# A stop: nobody follows.
netlab_stop gm1 USR2
check "behind a stop the branch is closed within half a minute" netlab_wait 40 not pings 1 2 1
no_sas() { ! gm1 ip xfrm state | grep -q '^src'; }
check "and has no keys" netlab_wait 10 no_sas
netlab_stop wire
check "nothing left in clear" [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'src net 192.168.13.0/24 and not ip proto 50')" = 0 ]
check "gm-agent open says so" bash -c "ip netns exec q-gm1 gm-agent -c $NETLAB_DIR/gm1.conf open | grep 'IS OPEN'"
check "then it talks in clear" [ "$(seen wan gm1 'src net 192.168.13.0/24 and not ip proto 50' try_ping)" -gt 0 ]
nothing() { [ -z "$(gm1 ip xfrm state; gm1 ip xfrm policy; gm1 nft list ruleset; gm1 ip route show table all | grep 100.127.0.1)" ]; }
check "and nothing of ours is left" nothing
suite_end
