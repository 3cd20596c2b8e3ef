# shellcheck shell=bash
# probe_packets.sh - how the backends send and receive path probes, in both address families.
# Site 1 uses xfrm behind a firewall, site 2 uses the user backend behind one, and site 3 uses xfrm in a VRF.
. /suite/sites.sh

netlab_up 3 1
dual_stack 1 2 3
netlab_psk > /dev/null
gcm_group
acl "$permit6"
at gm3 'link add red up type vrf table 10; link set wan0 master red; link set lan0 master red
        route add default via 10.1.15.1 vrf red; route add ::/0 via 2001:db8:3::1 dev wan0 vrf red'
for i in 1 2 3; do netlab_gm_conf $i 10.1.11.2; done
use_backend user 2
edit_agents 's/^local = {/& vrf = "red";/' 3
edit_agents 's/^datapath = {/& mtu = 1350;/' 3
for i in 1 2; do
    allowed='policy drop; udp dport 848 accept; meta l4proto 50 accept; icmpv6 type 130-143 accept; icmpv6 type 2 accept; iifname lo accept; oifname lo accept'
    netlab_in gm$i nft "table inet filter { chain input { type filter hook input priority 0; $allowed; }
        chain own { rt ipsec exists accept; }; chain output { type filter hook output priority 0; $allowed; jump own; }; }
        table ip nat { chain post { type nat hook postrouting priority 100; oifname wan0 masquerade; }; }"
done
for name in wan h1 h2 h3; do netlab_capture $name $name any -Q in; done
start_all 1 2 3

# The key server checks the routers' addresses of the same family as the hosts'.
path_is() { # FROM TO PATTERN: matches "STATE LENGTH STATE LENGTH", for the two directions.
    netlab_in ks1 ksctl path "$1" "$2" --json > /tmp/path
    cat /tmp/path
    [[ $(sed -nE '/"directions"/,$ s/.*"(state|largest_packet)": "?([a-z0-9]+).*/\2/p' /tmp/path | xargs) =~ ^$3 ]]
}
works_in_both_families() { path_is "$(host "$1")" "$(host "$2")" "works $3" && path_is "fd00:$1::10" "fd00:$2::10" "works $4"; }
CHECK_LOG_BYTES=3000
traffic() { for i in 1 2 3; do counter $i encaps && counter $i decaps || return; done; }
save_traffic() { traffic > /tmp/traffic; }
check "the sites have counters" save_traffic
check "full-size probes pass both firewalls" netlab_wait 15 works_in_both_families 1 2 '1446 works 1426' '1426 works 1426'
check "and a VRF, within datapath.mtu" works_in_both_families 3 1 '1350 works 1446' '1350 works 1426'
check "no site counts them as traffic" diff /tmp/traffic <(traffic)
check "a ruleset with recorded probes can be saved and loaded" netlab_in gm1 bash -c 'nft list ruleset > /tmp/saved && nft -c -f /tmp/saved'

at wan 'route change 192.168.13.0/24 via 10.1.13.2 mtu 1400; route change 192.168.14.0/24 via 10.1.14.2 mtu 1400
        route change fd00:1::/64 via 2001:db8:1::2 mtu lock 1400; route change fd00:2::/64 via 2001:db8:2::2 mtu lock 1400'
check "a narrow link that fragments or reports errors is no fault" works_in_both_families 1 2 '1446 works 1346' '1326 works 1326'
at gm1 'route add 192.168.15.0/24 via 10.1.13.1 mtu 1380; route add fd00:3::/64 via 2001:db8:1::1 mtu 1380'
check "nor is a route with an MTU" works_in_both_families 1 3 13 13

at gm1 'route add 192.168.14.0/24 via 192.168.13.10'
at gm2 'route add 192.168.13.0/24 via 192.168.14.10'
check "a route through the LAN is not probed" path_is 10.1.13.2 10.1.14.2 'unverified null unverified'
at gm1 'route delete 192.168.14.0/24; rule add fwmark 7 lookup 7; route add default via 192.168.13.10 table 7'
at gm2 'route delete 192.168.13.0/24'
netlab_in gm1 nft 'insert rule inet filter output meta l4proto 50 drop'
check "a firewall that drops outbound ESP breaks the path" path_is 10.1.13.2 10.1.14.2 'broken (null|0) works'
netlab_in gm1 nft 'insert rule inet filter output meta l4proto 50 accept'
netlab_in gm1 nft 'flush chain inet filter own'
check "a firewall that drops only the router's own traffic is no fault" path_is 10.1.13.2 10.1.14.2 'unverified null works'
netlab_in gm1 nft 'delete table inet filter; table ip divert { chain out { type route hook output priority 0; ip protocol 1 meta mark set 7; }; }'
check "probes that the firewall reroutes to the LAN are not sent" path_is 10.1.13.2 10.1.14.2 'unverified null works'

for name in wan h1 h2 h3; do
    netlab_stop $name
    check "$name saw no probe in cleartext" [ "$(netlab_count "$NETLAB_DIR/$name.pcap" 'icmp[0] = 8 or (icmp6 and ip6[40] = 128)')" = 0 ]
done
suite_end
