# shellcheck shell=bash
# vrfs.sh - one router with two groups in two VRFs, with the same LAN addresses and ACL, in both families.
# Red: h1 to site 2. Blue: hb to site 3.
. /suite/sites.sh

netlab_up 3 1
netlab_psk > /dev/null
gcm_group
acl "$permit6"
sed -i 's|members = \[|& "10.1.16.0/24",|' "$NETLAB_DIR/ksd1.conf"
second=$(sed -n '/^    {/,/^    }/p' "$NETLAB_DIR/ksd1.conf" | sed 's/G1/G2/; s/3333/4444/')
sed -i '$d' "$NETLAB_DIR/ksd1.conf"
echo ", $second );" >> "$NETLAB_DIR/ksd1.conf"
dual_stack 1 2 3
ip netns add q-hb
netlab_link wan gm1b 10.1.16.1/24 gm1 wan1 10.1.16.2/24
netlab_link gm1 lan1 192.168.13.1/24 hb eth0 192.168.13.10/24
at gm1 'link add red up type vrf table 10; link set wan0 master red; link set lan0 master red
        link add blue up type vrf table 20; link set wan1 master blue; link set lan1 master blue
        addr add 2001:db8:4::2/64 dev wan1 nodad; addr add fd00:1::1/64 dev lan1 nodad
        route add default via 10.1.13.1 vrf red; route add ::/0 via 2001:db8:1::1 dev wan0 vrf red
        route add default via 10.1.16.1 vrf blue; route add ::/0 via 2001:db8:4::1 dev wan1 vrf blue'
at hb 'addr add fd00:1::10/64 dev eth0 nodad; route add default via 192.168.13.1; route add ::/0 via fd00:1::1'
at wan 'addr add 2001:db8:4::1/64 dev gm1b nodad; rule add iif gm3 lookup 20
        route add 192.168.13.0/24 via 10.1.16.2 table 20; route add fd00:1::/64 via 2001:db8:4::2 table 20'
ip -6 -n q-wan rule add iif gm3 lookup 20
for i in 1 2 3 4; do netlab_gm_conf $i 10.1.11.2; done
use_backend user 3
sed -i 's/^local = {/& vrf = "red";/' "$NETLAB_DIR/gm1.conf"
sed -i 's/^local = {/& vrf = "blue";/; s/an0/an1/g; s/^datapath = {/& tun = "gdoi1";/' "$NETLAB_DIR/gm4.conf"
sed -i 's/G1/G2/; s/3333/4444/' "$NETLAB_DIR"/gm[34].conf
netlab_in gm1 sysctl -qw net.ipv4.ip_forward=0
forwards() { [ "$(netlab_in gm1 sysctl -n "net.ipv4.conf.$1.forwarding")" = 1 ]; }
netlab_capture wire wan any -Q in
netlab_in gm1 gm-agent -c "$NETLAB_DIR/gm4.conf" close
start_all 1 2 3
at gm1 'link add vlan20 up master red type veth; addr add 192.168.20.1/24 dev vlan20'
check "red enables forwarding on a new interface" netlab_wait 10 forwards vlan20
for name in lan1 all; do check "but not on $name" not forwards $name; done
at gm1 'link del vlan20'
netlab_start gm4 gm1 gm-agent -c "$NETLAB_DIR/gm4.conf"

both() { reach "$1" "${@:3}" "$(host "$2")" && reach "$1" "${@:3}" "fd00:$2::10"; } # NAMESPACE SITE [OPTION...]
check "blue carries both families" netlab_wait 30 both hb 3
check "so does red" netlab_wait 10 both h1 2
for from in h2 h3; do
    for to in 192.168.13.1 fd00:1::1; do check "$from reaches the router at $to" reach $from $to; done
done
check "red traffic stays out of blue" [ "$(seen hb eth0 'src 192.168.14.10 or src fd00:2::10' both h2 1)" = 0 ]
check "fragments pass" netlab_wait 10 both h1 2 -s 3000
check "neither agent changed the other's state" not grep externally "$NETLAB_DIR"/gm[14].log
warns() { gm-agent -c "$NETLAB_DIR/gm$1.conf" show crypto gdoi | grep 'This router'; }
for i in 1 2 4; do check "agent $i reports no routing conflict" not warns $i; done
netlab_in gm1 nft 'table inet fw { chain input { type filter hook input priority 0; policy drop; meta l4proto { 1, 58 } accept; }
    chain forward { type filter hook forward priority 0; policy drop; iifname lan0 accept; iifname wan0 accept; }; }'
check "firewall rules on iifname do not apply in a VRF" not reach h1 "$(host 2)"
suggested() { for i in 1 4; do netlab_in gm1 gm-agent -c "$NETLAB_DIR/gm$i.conf" -t; done | sed -n 's/^this router: .*: nft //p'; }
netlab_in gm1 nft "$(suggested)"
check "the rules that -t suggests do" both h1 2
for i in 1 4; do check "and -t reports no conflict with them for agent $i" not grep '^this router' <(netlab_in gm1 gm-agent -c "$NETLAB_DIR/gm$i.conf" -t); done
netlab_stop wire
check "no payload was in cleartext" not has_word 'SECRET!!' "$NETLAB_DIR/wire.pcap"
netlab_stop gm1 OPEN
check "blue continues when red stops" both hb 3
check "and red stays closed" grep "another running instance" "$NETLAB_DIR/gm1.log"
suite_end
