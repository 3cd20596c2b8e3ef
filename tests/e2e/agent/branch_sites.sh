#!/usr/bin/env bash
# The user back end on particular routers, under "permit any any": management access, reverse path filtering, a DHCP relay,
# a second instance, and a restart without stored state.
set -u
E2E=qbs
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
# shellcheck source=tests/lib/router_setups.sh
. "$root/tests/lib/router_setups.sh"

new_router() { # ACL
    SETUPS_FORCE="acl=$1 lan=plain uplink=plain lan1=plain routing=single wan1=unlisted identity=wan state=running
        $(printf ' %s=none' queues churn container line tunnel mtu switch firewall nat snat history links daemon hub)" setup_draw 1
    setup_prepare
}
router() { netlab_in router "$@"; }
# No server listens, so a reset shows that the port is reachable in both directions.
is_reachable() { netlab_in core timeout 1 bash -c ": < /dev/tcp/$1/$2" 2>&1 | grep -q refused; }
is_unreachable() { ! is_reachable "$@"; }
must_flow() { "$FLOWS" until 15000 "$@"; }
# A last datagram on the core's loopback interface proves that the detector works and has caught up.
check_wire() { "$FLOWS" for 1 "end,$NETLAB-core,-,-,$server,7000,100" > /dev/null; await 10 logged wire end && ! grep -v end "$NETLAB_DIR/wire.log"; }
start_far_site() { # ROUTER HOST GROUP
    write_agent_conf "$1" "$3" "address = \"10.0.20$3.2\";" 'backend = "user"; wan = "wan0"; lan = [ "lan0" ];'
    netlab_start "$2" "$2" "$FLOWS" echo
    start_agent "$1" && await_policy "$1"
}
start_sites() {
    add_shared_namespaces && add_far_site far0 host0 200 && add_far_site far2 host2 202 && start_key_server || return
    netlab_start wire core "$FLOWS" watch
    start_far_site far host 3 && start_far_site far0 host0 0 && start_far_site far2 host2 2
}
host4=host4,$NETLAB-h0,-,192.168.1.10,192.168.203.10,7000,100
host6=host6,$NETLAB-h0,-,fd00:1::10,fd00:203::10,7000,100
second4=second4,$NETLAB-h1,-,192.168.2.10,192.168.203.10,7000,100
own4=own4,$NETLAB-router,-,192.168.1.1,192.168.203.10,7000,1440
promised=("$host4" "$host6" "$second4" "$own4")

FLOWS=$NETLAB_DIR/flows
require "the traffic tool compiles" gcc -O1 "$root/tests/vm/flows.c" -o "$FLOWS"
require "the key server and the remote sites are ready" start_sites

new_router any
boot_router
require "a router registers" register
check "SSH to the uplink's address follows the ACL" is_unreachable "$net.1.2" 22
check "also over IPv6" is_unreachable fd99:1::2 22
check "an unlisted uplink admits it in cleartext" netlab_wait 5 is_reachable "$net.2.2" 22
check "but no other port" is_unreachable "$net.2.2" 23
router sysctl -qw net.ipv4.conf.{wan0,lan0,lan1}.rp_filter=1
check "traffic flows with strict reverse path filtering" must_flow "${promised[@]}"

netlab_start dhcp host dnsmasq -d -C /dev/null --port=0 --no-ping --leasefile-ro --dhcp-range=192.168.1.100,192.168.1.110,255.255.255.0
netlab_capture wan core up0
netlab_start relay router dhcrelay -d -4 --no-pid -id lan0 -iu wan0 192.168.203.10
check "a host gets a lease from another site through ISC dhcrelay" netlab_in h0 busybox udhcpc -f -q -n -t 20 -T 1 -i port0 -s /bin/true
for name in relay dhcp wan; do netlab_stop $name; done
check "DHCP crossed the WAN as ESP" [ "$(netlab_count "$NETLAB_DIR/wan.pcap" 'ip proto 50')" -ge 4 ]
check "and never in cleartext" [ "$(netlab_count "$NETLAB_DIR/wan.pcap" 'udp port 67')" = 0 ]

router ip address add "$net.1.3/24" dev wan0
write_agent_conf other 0 "address = \"$net.1.3\";" 'backend = "user"; wan = "wan0"; lan = [ "lan1" ]; tun = "gdoi1";'
netlab_start other router "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/other.conf"
check "a LAN that a second instance lists belongs to that instance's group" must_flow "${second4/203/200}" "$host4"
stop_now router KILL
check "also while the first instance is down" must_flow "${second4/203/200}"
stop_now other TERM
router "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/other.conf" open > /dev/null
check "the first instance restarts" register
check "and takes over the LAN" must_flow "$second4"
check "nothing leaked" check_wire
stop_now router TERM
remove_router

new_router dual
sed -i 's/state_file.*/state_file = "";/' "$NETLAB_DIR/router.conf"
boot_router
require "a router without a state file registers" register
netlab_start traffic core "$FLOWS" for 120000 "${host4/203/202}" "${host6/203/202}" "unbound4,$NETLAB-router,-,-,192.168.202.10,7000,100"
stop_now router USR2
forget_keys router
router ip route add blackhole "$server"
start_agent router
check "the agent restarts without a stored ACL or a key server" await 10 logged router GM_CM_ATTACH
"$FLOWS" for 200 "unregistered4,$NETLAB-router,-,-,192.168.202.10,7000,100" > /dev/null
stop_now router USR2
router ip route delete blackhole "$server"
check "it takes over under traffic" register
check "all flows are answered" must_flow "${promised[@]/203/202}"
check "nothing leaked" check_wire
stop_now traffic TERM
e2e_end
