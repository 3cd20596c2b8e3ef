# shellcheck shell=bash
# branch.sh - the network of enrol.sh and reboot.sh. The machine itself is the router of site 1, so the package's units run unmodified.
#
#   h1     192.168.13.10 - VLAN 10 -+- lan0   wan0  - the private WAN, with the key server and site 2
#   hvoice 192.168.23.10 - VLAN 20 -+         inet0 - the Internet, masqueraded
#                                             usb0  - a modem to the Internet, masqueraded and at times present
. /suite/sites.sh
export NETLAB_BIN=/usr/sbin NETLAB_DIR=/var/lib/lab CHECK_LOG_BYTES=3000

# Creates everything around the router and leaves its own interfaces down, as hardware is at power-on.
cable() {
    local name
    netlab_up 2 1
    at wan 'link del gm1'
    at h1 'link del eth0'
    ip netns del q-gm1
    ip netns attach q-gm1 1
    for name in internet switch hvoice; do netlab_namespace $name; done
    at wan 'link add gm1 up type veth peer name wan0 netns 1; addr add 10.1.13.1/24 dev gm1'
    at wan 'route add 192.168.13.0/24 via 10.1.13.2; route add 192.168.23.0/24 via 10.1.13.2'
    at internet 'link add line up type veth peer name inet0 netns 1; addr add 203.0.113.1/24 dev line; addr add 192.0.2.1/32 dev lo'
    at switch 'link add trunk up type veth peer name lan0 netns 1'
    vlan_host h1 10 192.168.13
    vlan_host hvoice 20 192.168.23
}
vlan_host() { # NAMESPACE VLAN NETWORK
    at switch "link add link trunk name eth0 netns q-$1 type vlan id $2"
    at "$1" "link set eth0 up; addr add $3.10/24 dev eth0; route add default via $3.1"
}

# The Internet line comes up first, so for a while its default route attracts the protected traffic.
configure_network() {
    at gm1 'link set lan0 up; link add link lan0 name lan0.10 up type vlan id 10; link add link lan0 name lan0.20 up type vlan id 20'
    at gm1 'addr add 192.168.13.1/24 dev lan0.10; addr add 192.168.23.1/24 dev lan0.20'
    at gm1 'link set inet0 up; addr add 203.0.113.2/24 dev inet0; route add default via 203.0.113.1 metric 100'
    await_packets 10
    at gm1 'link set wan0 up; addr add 10.1.13.2/24 dev wan0'
    wan_routes add
    await_packets 5
}
wan_routes() { at gm1 "route $1 10.0.0.0/8 via 10.1.13.1; route $1 192.168.0.0/16 via 10.1.13.1"; }

# Captures the far end of every uplink while both VLANs and an unbound socket of the router send to site 2.
start_traffic() {
    local name
    netlab_capture wan wan gm1 && netlab_capture internet internet any || return 1
    for name in 1 voice; do ping_start "from_$name" $name 2 100000 0.2; done
    netlab_start unbound gm1 bash -c '. /suite/sites.sh; while sleep 0.2; do echo sent; echo UNBOUND! > /dev/udp/192.168.14.10/9; done 2> /dev/null'
}
# await_packets N: if traffic has been started, waits until the router has tried to send N more packets. The hosts send at the same rate.
await_packets() { [ ! -e "$NETLAB_DIR/unbound.pid" ] || netlab_wait 20 log_at_least unbound sent $(($(log_count unbound sent) + $1)); }
leaks() { tcpdump -n -r "$NETLAB_DIR/$1.pcap" "ip and dst net 192.168.0.0/16 and not esp and $2" 2> /dev/null | grep .; }
check_captures() {
    local name
    for name in from_1 from_voice unbound; do
        check "sender $name ran throughout" kill -0 "$(< "$NETLAB_DIR/$name.pid")"
        netlab_stop $name
    done
    for name in wan internet; do
        netlab_stop $name
        check "$name: the capture is complete" grep '^0 packets dropped by kernel' "$NETLAB_DIR/$name.log"
        check "$name: no cleartext from the hosts" not grep -qaF 'SECRET!!' "$NETLAB_DIR/$name.pcap"
        check "$name: no cleartext from the router" not leaks $name udp
    done
    check "the router's own traffic left as ESP" [ "$(netlab_count "$NETLAB_DIR/wan.pcap" 'esp and src (192.168.13.1 or 192.168.23.1)')" -gt 0 ]
    check "the Internet line was captured" [ "$(netlab_count "$NETLAB_DIR/internet.pcap" 'src 203.0.113.2 and dst 192.0.2.1')" -gt 0 ]
}

shows() { gm-agent show crypto gdoi | grep "$1"; }
sites_talk() { reach h2 192.168.13.10 && reach h2 192.168.23.10 && pings 1 2 1 && pings voice 2 1; }
# The Internet has no route to the VLANs, so it answers only masqueraded packets.
has_internet() {
    local name
    for name in h1 hvoice gm1; do netlab_in $name ping -q -c 1 -W 1 192.0.2.1 || return 1; done
}
branch_end() {
    [ "${failed:?}" = 0 ] || journalctl -u 'gm-agent*' -u 'lab-*' -o short-precise -n 80 --no-pager
    suite_end
}
