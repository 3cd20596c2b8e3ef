#!/usr/bin/env bash
# A member that starts before its devices, its address and its key server: it waits for each, says for what, lets nothing out in clear
# meanwhile, and goes on when it comes.
set -u
E2E=qwt
. "$(dirname "$0")/../../lib/e2e.sh"

show() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" show crypto gdoi; }
says() { show | grep -q "Waiting for *: $1"; }
in_clear() { netlab_count "$NETLAB_DIR/$1.pcap" 'src net 192.168.13.0/24 and not ip proto 50'; } # ESP has the hosts' addresses
pings_h2() { netlab_in h1 ping -q -c 2 -i 0.1 -W 1 192.168.14.10; }
told() { [ "$(e2e_log_count gm1 "GM_WAITS: Waiting for $1")" = 1 ]; }

netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1
netlab_gm_conf 1 10.1.11.2
netlab_gm_conf 2 10.1.11.2
echo 'request_timeout_s = 2; retry_max_s = 4;' >> "$NETLAB_DIR/gm1.conf"
gm=$(netlab_ns gm1) wan=$(netlab_ns wan)
# The modem is not there yet.
ip -n "$gm" link del wan0
netlab_start_gm 1
check "without its WAN device it waits, and says so" netlab_wait 10 says 'the WAN interface wan0\|the local address 10.1.13.2'
netlab_link wan gm1 10.1.13.1/24 gm1 wan0 10.1.13.99/24
ip -n "$wan" route replace 192.168.13.0/24 via 10.1.13.99
ip -n "$gm" route replace default via 10.1.13.1
netlab_capture wire wan gm1
check "with a device but another address it waits for that" netlab_wait 10 says 'the local address 10.1.13.2'
netlab_start many h1 ping -q -i 0.05 192.168.14.10
ip -n "$gm" addr add 10.1.13.2/24 dev wan0
ip -n "$wan" route replace 192.168.13.0/24 via 10.1.13.2
check "then for nothing but a key server" netlab_wait 10 e2e_log_at_least gm1 GM_WAITS_NO_MORE 1
check "for which it waits, too" netlab_wait 30 says 'a key server to respond'
check "hosts reach nobody" bash -c "! ip netns exec $(netlab_ns h1) ping -q -c 3 -i 0.1 -W 1 192.168.14.10 > /dev/null"
goes_on() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" show crypto gdoi json | json_test '.member.attempts >= 3'; }
check "again and again" netlab_wait 60 goes_on
check "and says so once" [ "$(e2e_log_count gm1 GM_KS_DEAD)" = 1 ]
e2e_start_ksd
check "the key server is ready" e2e_ready
netlab_start_gm 2
check "the member registers" netlab_wait 70 netlab_registered 1
check "the other one, too" netlab_wait 30 netlab_registered 2
check "and hosts answer each other" netlab_wait 10 pings_h2
check "it was told once for what it waited" told 'the local address 10.1.13.2'
waits_no_more() { ! show | grep -q 'Waiting for'; }
check "and waits no more" waits_no_more

# The address goes and comes back, as a lease that ended does.
ip -n "$gm" addr del 10.1.13.2/24 dev wan0
check "an address that goes is waited for" netlab_wait 10 says 'the local address 10.1.13.2'
ip -n "$gm" addr add 10.1.13.2/24 dev wan0
ip -n "$gm" route replace default via 10.1.13.1
check "and when it is back, hosts go on" netlab_wait 10 pings_h2
check "rekeys come" bash -c "ip netns exec $(netlab_ns ks1) $NETLAB_BIN/ksctl rekey G1 > /dev/null"
rekeyed() { show | grep -q 'Rekeys received *: [1-9]'; }
check "and are heard" netlab_wait 15 rekeyed

for device in gdoi0 gdoi0g; do
    ip -n "$gm" link del $device
    check "somebody deletes $device: it is made anew" netlab_wait 10 ip -n "$gm" link show $device
    check "and hosts go on" netlab_wait 15 pings_h2
done

# A key server by name, which nobody knows at the start. The member has a file of hosts of its own.
cp "$NETLAB_DIR/gm1.conf" "$NETLAB_DIR/addressed.conf"
cp /etc/hosts "$NETLAB_DIR/hosts"
netlab_stop gm1 USR2
sed -i "s/servers = ( .*/servers = ( \"ks1.example.net\" );/" "$NETLAB_DIR/gm1.conf"
netlab_start gm1 gm1 unshare -m bash -c 'mount --bind "$0/hosts" /etc/hosts && exec "$1" -c "$0/gm1.conf"' "$NETLAB_DIR" "$NETLAB_BIN/gm-agent"
check "a name that is not found is waited for" netlab_wait 10 says 'the address of key server ks1.example.net'
echo '10.1.11.2 ks1.example.net' >> "$NETLAB_DIR/hosts"
check "and when it is, the member registers" netlab_wait 30 netlab_registered 1
check "and hosts go on" netlab_wait 15 pings_h2

# A LAN that is not there at the start, as a VLAN that is made later.
netlab_stop gm1 KILL
cp "$NETLAB_DIR/addressed.conf" "$NETLAB_DIR/gm1.conf"
ip -n "$gm" link del lan0
netlab_start_gm 1
check "a LAN device is waited for" netlab_wait 10 says 'the LAN interface lan0'
check "the key server knows" netlab_wait 20 bash -c "ip netns exec $(netlab_ns ks1) curl -fsS http://127.0.0.1:8480/v1/groups/G1/members | grep -q 'LAN interface lan0'"
netlab_link gm1 lan0 192.168.13.1/24 h1 eth0 192.168.13.10/24
ip -n "$(netlab_ns h1)" route add default via 192.168.13.1
check "and when it comes, hosts go on" netlab_wait 15 pings_h2
netlab_stop many
netlab_stop wire INT
check "nothing left in clear" [ "$(in_clear wire)" = 0 ]
e2e_end
