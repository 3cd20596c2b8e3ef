# shellcheck shell=bash
# narrow_wan.sh - the MSS clamp of each backend, and the remedy that ksctl path prints for a WAN that silently drops large packets.
AUTO_MAY_SELECT_USER=1
. /suite/sites.sh

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf aes256-sha256
acl "$permit6" ', { action = "deny"; protocol = "tcp"; src = "192.168.0.0/16"; dst = "192.168.0.0/16"; dst_port = 7001; }'
dual_stack 1 2
for i in 1 2; do
    netlab_gm_conf $i 10.1.11.2
    at "h$i" 'link set eth0 gso_max_segs 1'
    netlab_start "sink$i" "h$i" nc -ll -p 7000 -e sh -c 'head -c 50000 | wc -c'
done
use_backend user 2
start_all 1 2
check "the sites reach each other" netlab_wait 10 reach h1 fd00:2::10

configure() { # SITE MTU: restarts its agent with this datapath.mtu, or without one.
    edit_agents "s/ mtu = [0-9]*;//; s/^datapath = {/&${2:+ mtu = $2;}/" "$1"
    netlab_stop "gm$1"
    check "site $1 restarts${2:+ with datapath.mtu = $2}" new_agent_registers "$1"
}
tcp() { # FROM ADDRESS [PORT]
    netlab_in "h$1" timeout 5 bash -c "exec 3<> /dev/tcp/$2/${3:-7000}; head -c 50000 /dev/zero >&3; read -r n <&3; [ \$n = 50000 ]"
}
receives_mss() { # MSS TO FROM ADDRESS [PORT]
    seen "h$2" eth0 tcp tcp "${@:3}" > /dev/null
    tcpdump -c 1 -n -r "$NETLAB_DIR/seen.pcap" tcp | grep "mss $1,"
}
clamps() { # IPV4_MSS IPV6_MSS: in both directions
    receives_mss "$1" 2 1 "$(host 2)" && receives_mss "$1" 1 2 "$(host 1)" &&
        receives_mss "$2" 2 1 fd00:2::10 && receives_mss "$2" 1 2 fd00:1::10
}

# The other site has a higher limit, as an older agent does.
configure 2 1406
check "xfrm alone clamps with a margin" clamps 1360 1320
check "xfrm does not clamp cleartext" receives_mss 1460 2 1 "$(host 2)" 7001
configure 1 1420
check "datapath.mtu is used exactly" clamps 1366 1346
configure 2
check "user alone clamps with a margin" clamps 1360 1320
check "user does not clamp cleartext" receives_mss 1460 1 2 "$(host 1)" 7001
configure 1

limit() { netlab_in wan nft "flush ruleset; table inet t { chain f { type filter hook forward priority 0; meta length > $1 drop; }; }"; }
limit 1492
check "TCP passes a link of 1,492 bytes" tcp 1 "$(host 2)"
check "in both directions" tcp 2 "$(host 1)"

send_datagrams() { # FROM ADDRESS: the first may only teach the host its path MTU.
    for _ in 1 2; do
        netlab_in "h$1" bash -c "dd if=/dev/zero bs=2000 count=1 > /dev/udp/$2/5060"
        reach "h$1" "$2"
    done
}
# The receiver reports the closed port only for a complete datagram.
udp() { [ "$(seen "h$2" eth0 '(icmp[0:2] = 0x303) or (icmp6 and ip6[40] = 1)' send_datagrams "$1" "$3")" -gt 0 ]; } # FROM TO ADDRESS
printed() { sed -n "s/.*$1 \([0-9]*\) on 10.1.13.2 .*/\1/p" /tmp/path | head -n 1; } # WORDS: the number after them
uplinks() { for i in 1 2; do at "gm$i" "link set wan0 mtu $1"; done; }
check_cure() { # REMEDY
    check "$1 cures large datagrams" netlab_wait 10 udp 1 2 "$(host 2)"
    check "in both directions" netlab_wait 10 udp 2 1 "$(host 1)"
    check "and over IPv6" netlab_wait 10 udp 1 2 fd00:2::10
    check "TCP works" tcp 1 "$(host 2)"
    check "ksctl path is satisfied" netlab_in ks1 ksctl path 10.1.13.2 10.1.14.2
}
limit 1450
check "a narrower link loses large datagrams from xfrm" not udp 1 2 "$(host 2)"
check "and from user" not udp 2 1 "$(host 1)"
netlab_in ks1 ksctl path 10.1.13.2 10.1.14.2 > /tmp/path
uplinks "$(printed 'uplink MTU to')"
check_cure "the printed uplink MTU"
uplinks 1500
use_backend user 1
# IPv6 has the lower limit.
netlab_in ks1 ksctl path fd00:1::10 fd00:2::10 > /tmp/path
for site in 1 2; do configure $site "$(printed 'datapath.mtu =')"; done
check_cure "with user, the printed datapath.mtu"
suite_end
