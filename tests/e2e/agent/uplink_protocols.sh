#!/usr/bin/env bash
# Protocols that end on an uplink, when the ACL covers the uplinks' addresses or wraps protected packets: BFD echo, BGP from an address
# without a network, SSH from another site, DNS while closed, and PIM Register messages. Site 1's file has only the required settings.
set -u
E2E=qup
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"

netlab_up 2 1
netlab_psk > /dev/null
NETLAB_QUICK=1 netlab_ksd_conf 1
sed -i 's|policy = (|& { src = "10.1.12.0/22"; dst = "10.1.12.0/22"; }, { src = "192.168.0.0/16"; dst = "10.1.12.0/22"; },\
    { src = "10.1.12.0/22"; dst = "192.168.0.0/16"; }, { src = "192.168.0.0/16"; dst = "239.0.0.0/8"; },|' "$NETLAB_DIR/ksd1.conf"
AGENT_SETTINGS=handwritten netlab_gm_conf 1 10.1.11.2 # The defaults are under test.
netlab_gm_conf 2 10.1.11.2
echo "state_file = \"$NETLAB_DIR/gm1.state\";" >> "$NETLAB_DIR/gm1.conf"
netlab_in gm1 sysctl -qw net.ipv4.ip_forward=0
e2e_start_ksd
require "the key server is ready" e2e_ready
for n in 1 2; do netlab_start_gm $n; done
for n in 1 2; do require "site $n registers" netlab_wait 30 netlab_registered $n; done
check "the agent enables forwarding" netlab_wait 10 e2e_pings 1 2

agent() { netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" "$@"; }
readable() { # FILTER COMMAND...: prints how many such packets site 1 sends to its provider.
    rm -f "$NETLAB_DIR/wire.pcap"
    netlab_capture wire wan gm1 -Q in
    "${@:2}" > /dev/null 2>&1
    netlab_in gm1 ping -q -c 1 -W 2 -I 10.1.13.2 10.1.11.2 > /dev/null # The earlier packets have left when this one returns.
    netlab_stop wire
    netlab_count "$NETLAB_DIR/wire.pcap" "$1"
}
send() { # NAMESPACE SOURCE DESTINATION PROTOCOL HEX_PAYLOAD [NEXT_HOPS_MAC]
    netlab_in "$1" python3 - "${@:2}" <<'PY'
import socket, struct, sys
source, destination, protocol, payload, *mac = sys.argv[1:]
payload = bytes.fromhex(payload)
header = struct.pack("!BBHHHBBH", 0x45, 0, 20 + len(payload), 0, 0, 255, int(protocol), 0) + socket.inet_aton(source) + socket.inet_aton(destination)
packet = header[:10] + struct.pack("!H", 0xffff - sum(struct.unpack("!10H", header)) % 0xffff) + header[12:] + payload
if mac:
    socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM).sendto(packet, ("gm1", 0x0800, 0, 0, bytes.fromhex(mac[0].replace(":", ""))))
else:
    socket.socket(socket.AF_INET, socket.SOCK_RAW, int(protocol)).sendto(payload, (destination, 0))
PY
}
connects() { netlab_in "$1" timeout 2 bash -c "exec 3<> /dev/tcp/$2/$3"; } # NAMESPACE ADDRESS PORT
listen() { netlab_start "listener$2" "$1" python3 -c "import socket
s = socket.create_server(('', $2))
while True: s.accept()"; }

bfd_echo=c0000ec900080000
mac=$(netlab_in gm1 cat /sys/class/net/wan0/address)
check "a BFD echo packet from the provider's loopback address returns" [ "$(readable 'udp port 3785' send wan 10.1.12.9 10.1.13.1 17 $bfd_echo "$mac")" = 1 ]
check "a host's packet to that port is not cleartext" [ "$(readable 'udp port 3785' send h1 0.0.0.0 10.1.13.1 17 $bfd_echo)" = 0 ]

listen gm1 22
check "a host at another site reaches SSH on the uplink's address" netlab_wait 10 connects h2 10.1.13.2 22

register() { echo "2100000000000000""4500001c000000001011""0000$1$2""c000138800080000"; } # HEX_SOURCE HEX_GROUP
check "a PIM Register for an unprotected group passes" [ "$(readable 'ip proto 103' send gm1 0.0.0.0 10.1.11.2 103 "$(register c0a80d0a e8010101)")" = 1 ]
check "one for a protected group is not sent in cleartext" [ "$(readable 'ip proto 103' send gm1 0.0.0.0 10.1.11.2 103 "$(register c0a80d0a ef010101)")" = 0 ]
check "nor is a LAN router's cleartext" [ "$(readable 'ip proto 103' send h1 0.0.0.0 10.1.11.2 103 "$(register c0a80d0a ef010101)")" = 0 ]
names_register() { send h1 0.0.0.0 10.1.11.2 103 "$(register c0a80d0a ef010101)"; agent "$1" | grep 'PIM Register'; }
check "explain names the cause" netlab_wait 20 names_register explain
check "so does gm-agent -t" names_register -t

listen wan 179
netlab_in gm1 sh -c 'ip address flush dev wan0; ip address add 10.1.13.2/32 dev wan0; ip route add default via 10.1.13.1 dev wan0 onlink'
check "an uplink with a /32 address keeps BGP with its gateway" netlab_wait 10 connects gm1 10.1.13.1 179

netlab_stop gm1 TERM
check "no cleartext leaves after SIGTERM" [ "$(readable 'icmp and dst 192.168.14.10' netlab_in h1 ping -c 1 -W 1 192.168.14.10)" = 0 ]

# The name server is inside the ACL, but the uplink's address is not protected towards it.
forget_keys gm1
sed -i 's|^ *{ src = "10.1.12.0/22"; dst = "192.168.0.0/16"; },||' "$NETLAB_DIR/ksd1.conf"
netlab_stop ksd1
rm -r "$NETLAB_DIR/ks1.data"
e2e_start_ksd
netlab_start_gm 1
require "site 1 learns that ACL" netlab_wait 30 netlab_registered 1
netlab_stop gm1
forget_keys gm1
sed -i 's/^servers = .*/servers = ( "ks.test" );/' "$NETLAB_DIR/gm1.conf"
netlab_start_gm 1
queries() { [ "$(readable 'udp port 53 and src 10.1.13.2' netlab_in gm1 bash -c 'echo query > /dev/udp/192.168.99.53/53')" -gt 0 ]; }
check "a closed branch can query a name server inside the ACL" netlab_wait 10 queries
e2e_end
