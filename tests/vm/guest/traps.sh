# traps.sh - what other software of a router does to a group's packets, so that they leave in clear, get lost or go
# astray (docs/design/data-path.md): first without the guard (the agent is held and its rule taken away), then with it. Two branches with
# the kernel's IPsec. See policies.sh and paths.sh for other traps, uplinks.sh for several uplinks.
# Checks "The branch encrypts, and changes nothing else" (docs/security/model.md): other programs' rules leak no cleartext.
. /suite/sites.sh

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf aes256-sha256
both='src = "192.168.0.0/16"; dst = "192.168.0.0/16"; protocol = "tcp";'
for i in 1 2; do
    netlab_gm_conf $i 10.1.11.2
    sed -i "s|^datapath = {|& deny = ( { $both dst_port = 5202; }, { $both src_port = 5202; } );|" "$NETLAB_DIR/gm$i.conf"
done
start_all 1 2
check "ping 1 to 2" pings 1 2
table="ip quorate_gdoi0"
gm1() { netlab_in gm1 "$@"; }
gm2() { netlab_in gm2 "$@"; }
# What goes to site 2 and is not ESP, whatever its source.
leaked() { seen wan gm1 'dst net 192.168.14.0/24 and not ip proto 50' "$@"; }

# 1. masquerade on the WAN changes the source before the policy is asked again
held 1
gm1 nft 'add table ip nat; add chain ip nat post { type nat hook postrouting priority 100; }; add rule ip nat post oifname wan0 masquerade'
unguard 1
check "the backup guard stops packets that get the uplink's address" [ "$(leaked try_ping)" = 0 ]
gm1 ip addr add 10.1.13.3/24 dev wan0
gm1 nft 'insert rule ip nat post oifname wan0 snat to 10.1.13.3'
check "trap: source NAT to another address sends protected packets in clear" [ "$(leaked try_ping)" -gt 0 ]
gm1 nft 'flush chain ip nat post; add rule ip nat post oifname wan0 masquerade'
gm1 ip addr del 10.1.13.3/24 dev wan0
let_go 1 "$rules"
check "masquerade: the guard stops them" [ "$(leaked try_ping)" = 0 ]
check "and counts them" counter_above 1 no_key 0
gm1 nft 'add chain ip nat late { type filter hook postrouting priority 110; }; add rule ip nat late meta mark set 7 meta priority set 1:7'
check "also where rules behind it set mark and priority" [ "$(leaked try_ping)" = 0 ]
gm1 nft insert rule ip nat post rt ipsec exists accept
check "with an exception for IPsec they are encrypted" pings 1 2

# 2. ESP that is tracked is masqueraded as well
masqueraded() { seen wan gm1 'ip proto 50 and src host 10.1.13.2' try_ping; }
check "untracked it keeps the host's" [ "$(masqueraded)" = 0 ]
check "and is understood" pings 1 2
gm1 nft delete table ip nat

# 3. policies flushed by somebody
held 1
gm1 ip xfrm policy flush
check "flushed policies: the guard alone stops them" [ "$(leaked try_ping)" = 0 ]
unguard 1
check "without policies and the guard, the backup guard stops them" [ "$(leaked try_ping)" = 0 ]
let_go 1 "$rules" "$policies"
check "flushed policies are put back, and packets flow again" netlab_wait 10 pings 1 2

# 4. the whole ruleset flushed, as a firewall does when it is loaded anew
reload() {
    local before
    before=$(log_count gm1 "$rules")
    gm1 nft flush ruleset
    netlab_wait 10 log_at_least gm1 "$rules" $((before + 1)) && netlab_wait 10 pings 1 2
}
check "nothing leaves in clear while a firewall is loaded anew" [ "$(leaked reload)" = 0 ]
check "and packets flow afterwards" pings 1 2

# 5. ESP without its addresses
to_anchor() { seen wan gm1 'dst host 100.127.0.1' try_ping 2; }
held 1
gm1 nft flush chain $table restore
check "trap: ESP whose addresses were not restored goes to the anchor" [ "$(to_anchor)" -gt 0 ]
let_go 1 "$rules"
held 1
gm1 nft flush chain $table stash
check "the guards stop it" [ "$(to_anchor)" = 0 ]
let_go 1 "$rules"
check "ESP is restored again" netlab_wait 10 pings 1 2
check "what was stopped is counted" counter_above 1 send_error 0

# 6. ESP under an unknown SPI, and under a known one with a wrong key
ip -n q-wan addr add 192.168.13.77/32 dev lo
keys="auth-trunc hmac(sha256) 0x01020304 128 enc cbc(aes) 0x000102030405060708090a0b0c0d0e0f"
forge() { # SPI
    ip -n q-wan xfrm state flush
    ip -n q-wan xfrm state add src 192.168.13.77 dst "$(host 2)" proto esp spi "$1" mode transport $keys
    netlab_in wan ping -q -c 3 -i 0.2 -W 1 -I 192.168.13.77 "$(host 2)"
}
reached() { seen h2 eth0 'src host 192.168.13.77' forge "$1"; }
ip -n q-wan xfrm policy add src 192.168.13.77 dst "$(host 2)" dir out tmpl proto esp mode transport
held 2
gm2 nft flush chain $table unknown_spi
unguard 2
check "without that chain and the guard, the backup guard stops ESP under an unknown SPI" [ "$(reached 0x9999)" = 0 ]
let_go 2 "$rules"
check "it is stopped again" [ "$(reached 0x9999)" = 0 ]
check "and counted" counter_above 2 invalid_spi 2
check "forged ESP does not reach the host" [ "$(reached "$(sends_on 2 | cut -d' ' -f2)")" = 0 ]
check "and is counted" counter_above 2 verify_error 2
logs() { netlab_wait 10 grep "RECVD_PKT_$1" "$NETLAB_DIR/gm2.log"; }
names() { gm-agent -c "$NETLAB_DIR/gm2.conf" show crypto ipsec sa detail | grep "$1.*last 192.168.13.77 -> $(host 2)"; }
check "the log names the forged SPI" logs "MAC_ERR.*spi=$(printf 0x%08X "$(sends_on 2 | cut -d' ' -f2)") srcaddr=unknown"
check "and the sender of the unknown one" logs "INV_SPI.*destaddr=$(host 2), prot=50, spi=0x00009999, srcaddr=192.168.13.77"
check "which the counter names too" names 'invalid sa'
ip -n q-wan xfrm state flush
ip -n q-wan xfrm policy flush
reach wan -I 192.168.13.77 "$(host 2)"
check "the log names the sender of cleartext" logs 'NOT_IPSEC.*src_addr= 192.168.13.77, prot= 1$'
check "which the counter names too" names 'not an ipsec packet'

# 7. TCP, for the record
netlab_start iperf h2 iperf3 --forceflush -s -1
netlab_wait 5 grep -q listening "$NETLAB_DIR/iperf.log"
netlab_in h1 iperf3 -c "$(host 2)" -n 300K -f m > "$NETLAB_DIR/tcp.log" 2>&1
grep receiver "$NETLAB_DIR/tcp.log"
check "TCP flows" grep -q receiver "$NETLAB_DIR/tcp.log"

# 8. a local exception passes in clear, both ways, and only that
netlab_start iperf2 h2 iperf3 --forceflush -s -p 5202
netlab_wait 5 grep -q listening "$NETLAB_DIR/iperf2.log"
excepted() { netlab_in h1 iperf3 -c "$(host 2)" -p 5202 -n 100K --connect-timeout 2000; }
netlab_capture deny wan gm1
check "TCP to the excepted port flows" excepted
check "and a ping beside it" pings 1 2
netlab_stop deny
check "the excepted port is seen in clear" [ "$(netlab_count "$NETLAB_DIR/deny.pcap" 'tcp port 5202')" -gt 4 ]
check "nothing else of the hosts is" [ "$(netlab_count "$NETLAB_DIR/deny.pcap" 'net 192.168.0.0/16 and not tcp port 5202 and not ip proto 50')" = 0 ]

# 9. an end in order leaves nothing
netlab_stop gm1 OPEN
check "no SA, policy, table or route is left" bash -c "[ -z \"\$(ip netns exec q-gm1 bash -c 'ip xfrm state; ip xfrm policy; nft list ruleset; ip route show 100.127.0.1')\" ]"
suite_end
