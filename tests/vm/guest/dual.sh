# shellcheck shell=bash
# dual.sh - both address families under "permit any any" with AES-GCM and an asynchronous cipher. Site 1 uses the
# kernel. Site 2 uses the user backend, which drops ESP whose inner and outer addresses differ.
. /suite/sites.sh

modprobe -a crypto_user pcrypt
ipsec_knob cipher 'pcrypt(rfc4106(gcm_base(ctr(aes-generic),ghash-generic)))'
netlab_up 2 1
dual_stack 1 2
netlab_psk > /dev/null
gcm_group
acl '{ action = "deny"; src = "::/0"; dst = "::/0"; protocol = "udp"; dst_port = 5300; },' \
    '{ src = "::/0"; dst = "::/0"; }, { src = "0.0.0.0/0"; dst = "0.0.0.0/0"; }'
for i in 1 2; do netlab_gm_conf $i 10.1.11.2; done
use_backend user 2
netlab_link wan gm1b 10.2.13.1/24 gm1 wan1 10.2.13.2/24
at wan 'addr add fe80::1/64 dev gm1b nodad'
sed -i 's/wan = "wan0"/wan = [ "wan0", "wan1" ]/; s/address = "10.1.13.2"; //' "$NETLAB_DIR/gm1.conf"
at gm1 'rule add ipproto 132 lookup 9' # any such rule subjects rerouted ESP to the IPsec policies
start_all 1 2
netlab_capture wire wan any -Q in
far4=192.168.14.10 far6=fd00:2::10
both() { reach h1 "$@" $far4 && reach h1 "$@" $far6; }

check "IPv4 and IPv6 pass" netlab_wait 10 both
check "one registration brought a sender ID for each" [ "$(log_count gm1 GM_REGS_COMPL)" = 1 ]
check "addresses and DSCP are preserved" \
    [ "$(seen wan gm1 "ip6 proto 50 and dst $far6 and ip6[0:2] & 0xff0 = 0xb80" both -Q 0xb8)" = 2 ]
counts_class() { gm-agent -c "$NETLAB_DIR/gm1.conf" show crypto gdoi gm dataplane counters | grep 'EF.*encaps 4,.*decaps 4,'; }
check "both families are counted by class" counts_class
check "the router answers at its LAN address" reach h2 fd00:1::1
check "and sends from it" reach gm1 -I fd00:1::1 $far6
check "a denied port passes in cleartext, the next one does not" \
    [ "$(seen wan gm1 'ip6 and udp' netlab_in h1 bash -c "echo > /dev/udp/$far6/5300; echo > /dev/udp/$far6/5301")" = 1 ]
check "cleartext from the WAN is dropped" [ "$(seen h1 eth0 'src 2001:db8:1::1' netlab_in wan ping -c 1 -W 1 fd00:1::10)" = 0 ]
check "fragments pass" netlab_wait 10 both -s 3000
netlab_start iperf h2 iperf3 --forceflush -s
netlab_wait 5 grep -q listening "$NETLAB_DIR/iperf.log"
check "the router's own TCP passes" netlab_in gm1 timeout 10 iperf3 -B fd00:1::1 -c $far6 -n 200K
at wan 'route replace fd00:2::/64 via 2001:db8:2::2 mtu lock 1400'
check "TCP adapts to a narrower IPv6 path" netlab_in h1 timeout 20 iperf3 -c $far6 -n 400K
check "and the agent logs it" log_at_least gm1 'PATH_MTU_FOUND.*1400' 1

# A real-time sender keeps the cipher's worker from running, so packets for different hosts queue up.
at h2 'route add local 192.168.14.32/27 dev lo; route add local fd00:2::/120 dev lo'
at gm2 "route add 192.168.14.32/27 via $far4; route add fd00:2::20/123 via $far6; route add fd00:2::40/123 via $far6"
burst() {
    # shellcheck disable=SC2016
    netlab_in h1 chrt -f 1 bash -c 'for i in {32..59}; do echo > /dev/udp/192.168.14.$i/9; echo > /dev/udp/fd00:2::$i/9; done'
    sleep 1
}
check "the SAs use the asynchronous cipher" grep 'seqiv(pcrypt' /proc/crypto
check "queued packets keep their own addresses" [ "$(seen h2 eth0 'udp dst port 9' burst)" = 56 ]
at gm1 'route add 192.168.14.0/24 nexthop via 10.1.13.1 nexthop via 10.2.13.1
        route add fd00:2::/64 nexthop via 2001:db8:1::1 nexthop via fe80::1 dev wan1'
netlab_capture second wan gm1b
check "ECMP delivers every packet" [ "$(seen h2 eth0 'udp dst port 9' burst)" = 56 ]
netlab_stop second
is_shared() { [ "$1" -gt 0 ] && [ "$1" -lt 28 ]; }
for family in ip ip6; do
    check "and $family uses both uplinks" is_shared "$(netlab_count "$NETLAB_DIR/second.pcap" "$family proto 50 and $not_probes")"
done

ping_start flow4 1 2 250 0.1
netlab_start flow6 h1 ping -q -i 0.1 -c 250 $far6
spi=$(sends_on 1)
for anchor in 100.127.0.1 100::647f:1; do
    check "the counter to $anchor is nearly exhausted" netlab_in gm1 ipsec_knob sequence $anchor "${spi#spi }" 0xffffff30
done
replaced() { ! netlab_in gm1 ip xfrm state | grep 'oseq 0xffff'; }
check "both SAs are replaced" netlab_wait 20 replaced
check "under the same key" [ "$(sends_on 1)" = "$spi" ]
netlab_stop gm1 USR2
start_gm 1
check "the agent restarts" netlab_wait 20 log_at_least gm1 INSTALL_POLICIES_SUCCESS 3
check "the key rolls over" rolls 1 1
for name in flow4 flow6; do
    wait "$(< "$NETLAB_DIR/$name.pid")"
    check "$name lost nothing" ping_lost_none $name
done
netlab_stop wire
check "no payload was in cleartext" not has_word 'SECRET!!' "$NETLAB_DIR/wire.pcap"
check "no internal address was on the WAN" [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'net 100.127.0.0/16 or net 100::/64')" = 0 ]
netlab_stop gm1 OPEN
check "stopping leaves nothing" [ -z "$(at gm1 'xfrm state'; at gm1 'xfrm policy'; at gm1 'route show table all proto 84'; netlab_in gm1 nft list ruleset)" ]
suite_end
