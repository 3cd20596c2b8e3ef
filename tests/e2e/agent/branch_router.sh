#!/usr/bin/env bash
# A branch router as it is, with the user data path: it speaks itself, answers with errors, has a firewall, an inner router and a device that
# nobody named. Nothing that the policy protects is on the WAN in clear, nor is a word of it.
set -u
E2E=qbr
. "$(dirname "$0")/../../lib/e2e.sh"

word=5345435245542121 # SECRET!!
netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1
for n in 1 2; do netlab_gm_conf $n 10.1.11.2; done
# Behind site 1: an inner router with a network of its own, and a device that is neither in lan nor in wan.
netlab_namespace inner
netlab_namespace deep
netlab_namespace dmz
ip -n "$(netlab_ns gm1)" link add br0 type bridge
ip -n "$(netlab_ns gm1)" addr flush dev lan0
ip -n "$(netlab_ns gm1)" link set lan0 master br0
netlab_link gm1 port1 0.0.0.0/32 inner eth0 192.168.13.254/24
ip -n "$(netlab_ns gm1)" link set port1 master br0
ip -n "$(netlab_ns gm1)" addr add 192.168.13.1/24 dev br0
ip -n "$(netlab_ns gm1)" link set br0 up
netlab_link inner eth1 192.168.99.1/24 deep eth0 192.168.99.10/24
netlab_link gm1 dmz0 192.168.50.1/24 dmz eth0 192.168.50.10/24
netlab_in inner sysctl -qw net.ipv4.ip_forward=1
ip -n "$(netlab_ns inner)" route add default via 192.168.13.1
ip -n "$(netlab_ns deep)" route add default via 192.168.99.1
ip -n "$(netlab_ns dmz)" route add default via 192.168.50.1
ip -n "$(netlab_ns gm1)" route add 192.168.99.0/24 via 192.168.13.254
for net in 99 50; do ip -n "$(netlab_ns wan)" route add "192.168.$net.0/24" via 10.1.13.2; done
netlab_in gm1 sysctl -qw net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.br0.send_redirects=0
sed -i 's/"lan0"/"br0", "vlan9"/' "$NETLAB_DIR/gm1.conf" # the second one was deleted long ago
e2e_start_ksd
require "the key server is ready" e2e_ready
for n in 1 2; do netlab_start_gm $n; done
for n in 1 2; do require "gm$n is registered" netlab_wait 30 netlab_registered $n; done

pings() { netlab_in "$1" ping -q -c 3 -i 0.05 -W 2 -p $word "${@:2}"; }
sends() { [ "$(netlab_in h2 ping -q -c 1 -W 1 192.168.13.10 | grep -c ' 0% packet loss')" = 1 ]; }
require "hosts reach each other" netlab_wait 10 sends
netlab_capture wire wan gm1

check "an unbound socket of the router reaches the other site" pings gm1 192.168.14.10
check "the router reaches what is behind an inner router" pings gm1 192.168.99.10
is_blocked() { ! pings "$@"; }
check "but not the hosts of an unlisted interface" is_blocked gm1 -w 1 192.168.50.10
check "and the WAN beside it" pings gm1 10.1.13.1
check "a LAN host reaches the inner network" pings h1 192.168.99.10
check "and is reached from it" pings deep 192.168.13.10
check "the inner network reaches the other site" pings deep 192.168.14.10

# Errors of the router quote the packet that they are about.
errors() { netlab_in h2 ping -c 2 -i 0.2 -W 1 -p $word "$@"; }
check "a packet whose time is over: the other site hears who says so" bash -c "$(declare -f errors netlab_in netlab_ns); NETLAB=$NETLAB word=$word; errors -t 2 192.168.13.10 | grep -q 'From 192.168.13.1 .*Time to live exceeded'"
errors -W 4 192.168.13.77 > /dev/null # nobody there
netlab_in gm1 nft 'add table inet fw; add chain inet fw f { type filter hook forward priority 0; }; add rule inet fw f udp dport 9999 reject with icmpx type admin-prohibited; add rule inet fw f tcp dport 9998 reject with tcp reset'
netlab_in h2 bash -c 'for i in 1 2 3; do printf SECRET!! > /dev/udp/192.168.13.10/9999; done; timeout 1 bash -c ": < /dev/tcp/192.168.13.10/9998"' 2> /dev/null
netlab_in gm1 nft delete table inet fw

show() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" show crypto gdoi; }
waits() { show | grep -q "Waiting for *: $1"; }
check "a LAN that is not there is named, and the other one works" waits 'the LAN interface vlan9'

# Where something else decides: the guard stops it.
netlab_in gm1 sysctl -qw net.ipv4.icmp_errors_use_inbound_ifaddr=1
errors -t 2 192.168.13.10 > /dev/null
netlab_in gm1 sysctl -qw net.ipv4.icmp_errors_use_inbound_ifaddr=0

# The line to the WAN is gone, and routing takes one that nobody named.
netlab_namespace lte
netlab_link gm1 lte0 10.64.0.2/24 lte eth0 10.64.0.1/24
netlab_capture lte gm1 lte0
ip -n "$(netlab_ns gm1)" route replace default via 10.64.0.1
pings h1 -W 1 192.168.14.10 > /dev/null
pings gm1 -W 1 -I 192.168.13.1 192.168.14.10 > /dev/null
pings gm1 -W 1 192.168.14.10 > /dev/null
check "show says that nothing leads by the one that it takes" bash -c "'$NETLAB_BIN/gm-agent' -c $NETLAB_DIR/gm1.conf show crypto gdoi | grep 'This router .*no route uses wan0'"
ip -n "$(netlab_ns gm1)" route replace default via 10.1.13.1
netlab_stop lte INT
check "back at the first one traffic goes on" netlab_wait 10 pings h1 192.168.14.10
netlab_stop gm1 KILL
pings gm1 -I 192.168.13.1 192.168.14.10 > /dev/null
pings gm1 192.168.14.10 > /dev/null 2>&1 # names no address
errors 192.168.13.77 > /dev/null

netlab_stop wire INT
clear='ip and src net 192.168.0.0/16 and dst net 192.168.0.0/16 and not ip proto 50'
none_is() { [ "$(netlab_count "$NETLAB_DIR/${2:-wire}.pcap" "$1")" = 0 ] || { tcpdump -n -c 5 -r "$NETLAB_DIR/${2:-wire}.pcap" "$1"; return 1; }; }
inside='(net 192.168.13.0/24 or net 192.168.99.0/24)'
check "nothing of one site goes round by the WAN" none_is "src $inside and dst $inside"
check "the capture has ESP" [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'ip proto 50')" -ge 20 ]
check "nothing protected is on the WAN in clear" none_is "$clear"
check "nor on the line that nobody named" none_is "ip and dst net 192.168.0.0/16 and not ip proto 50" lte
check "a killed agent's router sends nothing there from its WAN address either" none_is 'ip and src host 10.1.13.2 and dst net 192.168.0.0/16'
tcpdump -r "$NETLAB_DIR/wire.pcap" -w "$NETLAB_DIR/told.pcap" 'not dst host 10.1.13.1 and not src host 10.1.13.1' 2> /dev/null
check "nor is a word of it" bash -c "! grep -qa 'SECRET!!' $NETLAB_DIR/told.pcap"
e2e_end
