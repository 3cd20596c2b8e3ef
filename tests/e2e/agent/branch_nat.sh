#!/usr/bin/env bash
# The user backend with what router_setups.sh cannot generate: destination NAT, connections that were translated
# before the agent started, and the hosts' own ESP.
# Checks "The branch encrypts, and changes nothing else" (docs/security/model.md): NAT lets no protected cleartext in or out.
set -u
E2E=qbn
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"

marker=4d41524b45442121 # MARKED!!
far_host=192.168.14.10
gm1() { netlab_in gm1 "$@"; }
pings() { netlab_in "$1" ping -q -c 2 -i 0.05 -W 0.5 -p $marker "${@:2}"; }
send_esp() { netlab_in h1 python3 -c "import socket; socket.socket(socket.AF_INET, socket.SOCK_RAW, 50).sendto(b'MARKED!!' * 9, ('$far_host', 0))"; }
is_marked() { grep -aq MARKED "$NETLAB_DIR/$1.pcap"; }
# The capture is complete once it holds a later ping from the router's uplink.
stays_off_the_wire() { # COMMAND...
    netlab_capture wire wan gm1 || return
    "$@"
    gm1 ping -q -c 1 -W 2 -p 4c415354 10.1.13.1 && netlab_wait 5 grep -aq LAST "$NETLAB_DIR/wire.pcap" || return
    netlab_stop wire
    ! is_marked wire
}
esp_arrives() {
    netlab_capture esp h2 eth0 esp && send_esp && netlab_wait 5 is_marked esp
    local result=$?
    netlab_stop esp
    return $result
}
echoes_received() { netlab_in "$1" nstat -asz IcmpInEchos | awk '/IcmpInEchos/ { print $2 }'; }
explains() { gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" explain | grep -q "$1"; }

netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1
all='"0.0.0.0/0"' uplinks='"10.1.0.0/16"' internet='"203.0.113.0/24"'
sed -i "s|policy = (.*|policy = ( { action = \"deny\"; protocol = \"esp\"; src = $all; dst = $all; }, \
{ action = \"deny\"; src = $internet; dst = $all; }, { action = \"deny\"; src = $all; dst = $internet; }, \
{ action = \"deny\"; src = $uplinks; dst = $all; }, { action = \"deny\"; src = $all; dst = $uplinks; }, { src = $all; dst = $all; } );|" \
    "$NETLAB_DIR/ksd1.conf"
for n in 1 2; do netlab_gm_conf $n 10.1.11.2; done
netlab_namespace container
netlab_link gm1 dock0 172.17.0.1/24 container eth0 172.17.0.2/24
netlab_in container ip route add default via 172.17.0.1
netlab_link wan gm1b 10.1.23.1/24 gm1 wan1 10.1.23.2/24
sed -i 's/wan = "wan0"/wan = [ "wan0", "wan1" ]/; s/"lan0"/&, "dock0"/' "$NETLAB_DIR/gm1.conf"
gm1 nft -f - << 'NFT'
table ip nat {
    chain pre { type nat hook prerouting priority -100; ip daddr 192.168.13.1 dnat to 172.17.0.2; ip daddr 192.168.13.200 dnat to 192.168.13.10; }
    chain post { type nat hook postrouting priority 100; oifname "wan0" snat to 10.1.13.2; }
}
NFT
require "a connection is translated before the agent starts" pings h1 -e 7 $far_host
require "the container is reached through the router's address" pings h2 192.168.13.1

e2e_start_ksd
require "the key server is ready" e2e_ready
netlab_start_gm 1
require "gm1 is registered" netlab_wait 30 netlab_registered 1
before=$(echoes_received container)
pings h2 192.168.13.1 > /dev/null
check "cleartext for a protected address is not forwarded to the container" [ "$(echoes_received container)" = "$before" ]
netlab_start_gm 2
require "hosts reach each other" netlab_wait 30 pings h1 $far_host
check "encrypted traffic reaches the container" pings h2 192.168.13.1
check "the older connection does not leave in cleartext" stays_off_the_wire pings h1 -e 7 $far_host
check "a host is reached at its translated address" pings h2 192.168.13.200
check "the hosts' own ESP is delivered" esp_arrives

gm1 nft add rule ip nat post oifname gdoi0 masquerade
check "traffic that is masqueraded out of the ACL does not leave in cleartext" stays_off_the_wire pings h1 -e 8 $far_host
gm1 nft flush chain ip nat post

# NAT chooses a source for each packet that is queued before the agent has recorded its connection.
netlab_start echo h2 python3 -c '
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("", 5353))
while True: s.sendto(*s.recvfrom(99))'
burst_is_answered() { # PROTOCOL PACKETS
    netlab_in h1 python3 - "$(< "$NETLAB_DIR/gm1.pid")" $far_host "$@" << 'PYTHON'
import os, signal, socket, sys
agent, host, protocol, count = int(sys.argv[1]), sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM, protocol)
s.bind(("10.1.98.10", 0)); s.connect((host, 5353)); s.settimeout(3)
os.kill(agent, signal.SIGSTOP)
try:
    for i in range(count): s.send(bytes([8, 0, 0, 0, 0, 0, 0, i]))
finally:
    os.kill(agent, signal.SIGCONT)
for _ in range(count): s.recv(99)
PYTHON
}
netlab_in h1 sh -c 'ip address add 10.1.98.10/32 dev eth0; sysctl -qw net.ipv4.ping_group_range="0 0"'
gm1 ip route add 10.1.98.10 dev lan0
gm1 nft add rule ip nat post ip saddr 10.1.98.10 snat to 192.168.13.1 random
require "traffic that only source NAT makes protected is answered" netlab_wait 10 burst_is_answered 17 1
check "a burst of UDP keeps one random port" burst_is_answered 17 8
check "a burst of pings keeps one random identifier" burst_is_answered 1 8
gm1 nft flush chain ip nat post

gm1 ip route add default via 10.1.23.1 table 100
gm1 ip rule add pref 200 iif lan0 lookup 100
uses_wan1() { [[ $(gm1 ip route get $far_host from 192.168.13.10 iif lan0) == *'dev wan1'* ]]; }
require "a rule on the input interface selects the second uplink" netlab_wait 5 uses_wan1
check "the translated address is still reached" netlab_wait 5 pings h2 192.168.13.200
check "the hosts' own ESP is still delivered" esp_arrives
gm1 sysctl -qw net.ipv4.conf.wan1.rp_filter=1
check "explain names strict reverse path filtering on that uplink" explains 'rp_filter drops ESP from wan1'

# Site 2 has not tracked any connection so far. Its guard must check the first one that is translated.
checks_before_dnat() { netlab_in gm2 nft list chain ip quorate_gdoi0_guard before_dnat; }
forwards_no_cleartext() {
    before=$(echoes_received h2)
    pings wan -I 172.20.0.1 192.168.14.1
    [ "$(echoes_received h2)" = "$before" ]
}
forward_port() { netlab_in gm2 nft 'table ip nat { chain pre { type nat hook prerouting priority -100; ip daddr 192.168.14.1 dnat to 10.1.99.10; }; }'; }
netlab_in wan ip address add 172.20.0.1/32 dev lo
netlab_in h2 ip address add 10.1.99.10/32 dev eth0
netlab_in gm2 ip route add 10.1.99.10 dev lan0
netlab_stop gm2 USR2
forward_port
check "a port forward that is added while the agent is stopped admits no cleartext" forwards_no_cleartext
netlab_in gm2 nft flush ruleset
netlab_start_gm 2
require "site 2 registers without NAT rules" netlab_wait 30 netlab_registered 2
forward_port
check "a running agent notices the first NAT rule" netlab_wait 3 checks_before_dnat
check "and its port forward admits no cleartext" forwards_no_cleartext
gm1 sysctl -qw net.ipv4.conf.wan1.rp_filter=0
check "but encrypted traffic" netlab_wait 10 pings h1 192.168.14.1

cleartext_after_dnat() { # DESTINATION: prints how many of two pings site 2 returns to its uplink.
    netlab_in gm2 nft "flush chain ip nat pre; add rule ip nat pre ip daddr 192.168.14.1 dnat to $1"
    netlab_in wan nft "add table ip seen; delete table ip seen
        table ip seen { chain pre { type filter hook prerouting priority 0; iifname gm2 ip daddr $1 icmp type echo-request counter; }; }"
    pings h1 192.168.14.1 > /dev/null
    netlab_in wan nft list table ip seen | grep -oP 'packets \K\d+'
}
check "decrypted packets for a translated host without a route stay off the uplink" [ "$(cleartext_after_dnat 10.1.99.11)" = 0 ]
check "so does cleartext for the modem" [ "$(cleartext_after_dnat 10.1.14.1)" = 0 ]
check "and cleartext for the Internet" [ "$(cleartext_after_dnat 203.0.113.5)" = 0 ]

# Another device takes the TUN device's name, so site 1 has no backend. Its guard is then deleted before it can react.
signal_gm1() { kill "-$1" "$(< "$NETLAB_DIR/gm1.pid")"; }
has_failed() { gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" show crypto gdoi | grep 'Data path *: failed'; }
gm1 ip route replace default via 10.1.13.1 table 100
gm1 nft add rule ip nat post oifname wan0 masquerade
signal_gm1 STOP
gm1 sh -c 'ip link delete gdoi0; ip link add gdoi0 type bridge'
signal_gm1 CONT
require "the backend cannot be recreated" netlab_wait 5 has_failed
signal_gm1 STOP
gm1 nft delete table ip quorate_gdoi0_guard
check "the backup alone keeps masqueraded traffic off the wire" stays_off_the_wire pings h1 -e 9 $far_host
signal_gm1 CONT
e2e_end
