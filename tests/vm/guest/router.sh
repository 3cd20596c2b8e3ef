# shellcheck shell=bash
# router.sh - branch.sh has plain routers; here they are as they are in branches: they speak themselves, send errors, have an inner router, a
# device that nobody named, a second uplink that nobody named, a LAN that goes away. Sites 1 and 2 with the kernel's IPsec. Nothing of the
# policy, and no word of it, may be outside in clear.
. /suite/sites.sh

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf aes256-sha256 600 3600
for i in 1 2; do netlab_gm_conf $i 10.1.11.2; done
# Site 2 has no policy rules for its own packets, but a route that gives them the LAN's address.
sed -i 's/^datapath = {/& own_source = "routes";/' "$NETLAB_DIR/gm2.conf"
ip -n q-gm2 route add 192.168.0.0/16 via 10.1.14.1 src 192.168.14.1
gm1() { netlab_in gm1 "$@"; }
# Behind site 1: an inner router with a network of its own, a DMZ that is in neither lan nor wan, and a second LAN.
for name in inner deep dmz lte; do netlab_namespace $name; done
ip -n q-gm1 link add br0 type bridge
ip -n q-gm1 addr flush dev lan0
ip -n q-gm1 link set lan0 master br0
netlab_link gm1 port1 0.0.0.0/32 inner eth0 192.168.13.254/24
ip -n q-gm1 link set port1 master br0
ip -n q-gm1 addr add 192.168.13.1/24 dev br0
ip -n q-gm1 link set br0 up
netlab_link inner eth1 192.168.99.1/24 deep eth0 192.168.99.10/24
netlab_link gm1 dmz0 192.168.50.1/24 dmz eth0 192.168.50.10/24
netlab_in inner sysctl -qw net.ipv4.ip_forward=1
ip -n q-inner route add default via 192.168.13.1
ip -n q-deep route add default via 192.168.99.1
ip -n q-dmz route add default via 192.168.50.1
ip -n q-gm1 route add 192.168.99.0/24 via 192.168.13.254
for net in 99 50; do ip -n q-wan route add 192.168.$net.0/24 via 10.1.13.2; done
gm1 sysctl -qw net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.br0.send_redirects=0
# The line that nobody named.
netlab_link gm1 lte0 10.64.0.2/24 lte eth0 10.64.0.1/24
# Another LAN of site 1, which goes away later.
netlab_namespace h1b
netlab_link gm1 lan1 192.168.51.1/24 h1b eth0 192.168.51.10/24
ip -n q-h1b route add default via 192.168.51.1
ip -n q-wan route add 192.168.51.0/24 via 10.1.13.2
sed -i 's/lan = \[ "lan0" \]/lan = [ "br0", "lan1" ]/' "$NETLAB_DIR/gm1.conf"
start_all 1 2
check "hosts reach each other" netlab_wait 10 pings 1 2

netlab_capture wire wan gm1
asks() { netlab_in "$1" ping -q -c 2 -i 0.1 -W 2 -p $payload "${@:2}" | grep -q ' 0% packet loss'; }
check "an unbound socket of the router reaches the other site" asks gm1 192.168.14.10
no_rules() { ! ip -N -n q-gm2 rule | grep 'proto 84'; }
check "a router whose routes name the address has no policy rules" no_rules
check "and speaks when it names none" asks gm2 192.168.13.10
check "the router reaches what is behind an inner router" asks gm1 192.168.99.10
check "but not the hosts of an unlisted interface" not asks gm1 192.168.50.10
check "and the WAN beside it" asks gm1 10.1.13.1
check "a LAN host reaches the inner network" asks h1 192.168.99.10
check "and is reached from it" asks deep 192.168.13.10
check "the inner network reaches the other site" asks deep 192.168.14.10

# Errors of the router quote the packet that they are about.
errors() { netlab_in h2 ping -c 2 -i 0.2 -W 1 -p $payload "$@"; }
told() { errors -t 2 192.168.13.10 | grep -q "From 192.168.13.1 .*Time to live exceeded"; }
check "a packet whose time is over: the other site hears who says so" told
netlab_in h1 ping -c 2 -i 0.2 -W 1 -p $payload -t 2 192.168.14.10 > /dev/null # errors of site 2, which no rule leads, are dropped
errors 192.168.13.77 > /dev/null # nobody there
gm1 nft 'add table inet fw; add chain inet fw f { type filter hook forward priority 0; }; add rule inet fw f udp dport 9999 reject with icmpx type admin-prohibited'
netlab_in h2 bash -c 'for i in 1 2 3; do printf SECRET!! > /dev/udp/192.168.13.10/9999; done' 2> /dev/null
gm1 nft delete table inet fw
gm1 sysctl -qw net.ipv4.icmp_errors_use_inbound_ifaddr=1
errors -t 2 192.168.13.10 > /dev/null
gm1 sysctl -qw net.ipv4.icmp_errors_use_inbound_ifaddr=0

# The line to the WAN is gone, and routing takes one that nobody named.
netlab_capture lte gm1 lte0
ip -n q-gm1 route replace default via 10.64.0.1
not asks h1 192.168.14.10
not asks gm1 -I 192.168.13.1 192.168.14.10
check "an unlisted uplink carries a host's traffic as ESP" [ "$(seen lte eth0 esp asks h1 192.168.14.10)" = 2 ]
check "and the router's" [ "$(seen lte eth0 esp asks gm1 -I 192.168.13.1 192.168.14.10)" = 2 ]
ip -n q-gm1 route replace default via 10.1.13.1
check "back at the first one traffic goes on" netlab_wait 10 pings 1 2
netlab_stop lte

# A VLAN is deleted.
ip -n q-gm1 link del lan1
check "a LAN device goes: the others go on" netlab_wait 10 pings 1 2
check "packets for it return to the WAN encrypted, as they would without the agent" \
    [ "$(seen wan gm1 'esp and dst 192.168.51.10' asks h2 -t 8 192.168.51.10)" -gt 2 ]
check "also behind the next rekey" rolls 1
check "and after it" netlab_wait 10 pings 1 2

netlab_stop wire
clear='src net 192.168.0.0/16 and dst net 192.168.0.0/16 and not ip proto 50'
none_is() { [ "$(netlab_count "$NETLAB_DIR/$1.pcap" "$2")" = 0 ] || { tcpdump -n -c 5 -r "$NETLAB_DIR/$1.pcap" "$2"; return 1; }; }
inside='(net 192.168.13.0/24 or net 192.168.99.0/24)'
check "the capture has ESP" [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'ip proto 50')" -ge 20 ]
check "nothing of one site goes round by the WAN" none_is wire "src $inside and dst $inside"
check "nothing protected is on the WAN in clear" none_is wire "$clear"
check "nor on the line that nobody named" none_is lte "$clear"
tcpdump -r "$NETLAB_DIR/wire.pcap" -w "$NETLAB_DIR/told.pcap" 'not host 10.1.13.1' 2> /dev/null
check "nor is a word of it" not has_word 'SECRET!!' "$NETLAB_DIR/told.pcap" "$NETLAB_DIR/lte.pcap"

# The first LAN becomes a guest network, and another program's rule selects a table that also routes an internal network.
netlab_stop gm1
edit_agents 's|^datapath = {|& deny = ( { src = "192.168.13.0/24"; dst = "0.0.0.0/0"; } );|; s/"lan1"/"dmz0"/' 1
at gm1 'route del 192.168.99.0/24; route add 192.168.99.0/24 via 192.168.13.254 table 100; route add default via 10.1.13.1 table 100'
at gm1 'route add throw 192.168.50.0/24 table 100; rule add priority 100 lookup 100'
own_ping_is() { [ "$(seen wan gm1 "$2 and dst 192.168.14.10" asks gm1 192.168.14.10)" = "$1" ]; } # COUNT FILTER
for backend in xfrm user; do
    use_backend $backend 1
    : > "$NETLAB_DIR/gm1.log"
    start_gm 1
    check "$backend: site 1 registers again" netlab_wait 60 log_at_least gm1 INSTALL_POLICIES_SUCCESS 1
    check "$backend: the router does not send from the guest network" own_ping_is 2 'esp and src 192.168.50.1'
    [ $backend = user ] || check "$backend: it reaches an internal network of the other program's table" asks gm1 192.168.99.10
    at gm1 'addr add 169.254.3.3/16 dev dmz0 scope link; addr del 192.168.50.1/24 dev dmz0'
    check "$backend: nothing leaks while the other LAN has only a link-local address" own_ping_is 0 icmp
    at gm1 'addr flush dev dmz0; addr add 192.168.50.1/24 dev dmz0'
    netlab_stop gm1
    check "$backend: the router can be opened" gm1 gm-agent -c "$NETLAB_DIR/gm1.conf" open
    check "$backend: no routing rule remains" not grep 'proto 84' <<< "$(gm1 ip -N rule)"
done
suite_end
