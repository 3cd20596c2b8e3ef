# shellcheck shell=bash
# A site with two routers under "permit any any", configured from docs/network/dynamic-routing.md. Sourced after netlab.sh.
# The caller sets FRR (the directory from frr.sh) and MANUAL (that page), and defines check and finish.
#
#          +- gm2 (VRRP master) -- eBGP -+                  +- ks1
#   h2 - lan   OSPF, iBGP, VRRP          wan (BIRD) -------+
#          +- gm3 (VRRP backup) -- OSPF -+                  +- gm1 - h1
#
# gm2 and gm3 have no static routes. The provider prefers gm2. They reach one address of h1 by a specific route, and one by the default route.

marker=5345435245542121 # "SECRET!!", the payload of every ping between the hosts.
dead_s=4                # The OSPF dead interval and the BGP hold time, which exceed VRRP's timeout.
remote_addresses=(192.168.13.10 192.168.113.10)
declare -A backend

ip_batch() { ip -n "$NETLAB-$1" -batch - <<< "${2//; /$'\n'}"; }
manual_block() { awk -v first="$1" '$1 == first { on = 1 } on && /```/ { exit } on' "$MANUAL"; }
must() {
    local name
    check "$@"
    [ "$failed" != 0 ] || return 0
    for name in wan gm2 gm3; do echo "# routes of $name"; ip_batch "$name" 'route show'; done
    finish
}
logged() { [ "$(grep -Ec -- "$3" "$NETLAB_DIR/$2.log")" -ge "$1" ]; } # COUNT LOG REGEX

write_member_conf() { # N ADDRESS
    netlab_gm_conf "$1" 10.1.11.2
    use_backend "${backend[$1]}" "$1"
    local conf=$NETLAB_DIR/gm$1.conf text
    text=$(< "$conf")
    text=${text/10.1.$((12 + $1)).2/$2}
    echo "$text
state_file = \"$NETLAB_DIR/gm$1.state\";" > "$conf"
}

write_router_confs() { # N PEER
    local n=$1 own=10.1.$((12 + $1)).129 peer=10.1.$((12 + $2)).129 dir=$NETLAB_DIR/gm$1 uplink='' provider='' announce=''
    local ospf=$'ip ospf area 0\n ip ospf hello-interval 1\n ip ospf retransmit-interval 3\n'" ip ospf dead-interval $dead_s"
    if [ "$n" = 2 ]; then
        provider=$'neighbor 10.1.14.1 remote-as 65000\n neighbor 10.1.14.1 timers connect 1'
        announce=$'network 192.168.14.0/24\n'"  network $own/32"
    else
        uplink=$'interface wan0\n '$ospf
    fi
    mkdir -p "$dir"
    write_member_conf "$n" "$own"
    manual_block vrrp_script | sed "s/priority 200/priority $((220 - 10 * n))/
        s|/usr/sbin/gm-agent|$NETLAB_BIN/gm-agent -c $NETLAB_DIR/gm$n.conf|" > "$dir/keepalived.conf"
    : > "$dir/zebra.conf"
    cat > "$dir/ospfd.conf" <<CONF
interface lo
 ip ospf area 0
interface lan0
 $ospf
$uplink
router ospf
 ospf router-id $own
 log-adjacency-changes
 timers throttle lsa all 1000
CONF
    cat > "$dir/bgpd.conf" <<CONF
router bgp 65001
 bgp router-id $own
 bgp log-neighbor-changes
 no bgp ebgp-requires-policy
 coalesce-time 100
 timers bgp 1 $dead_s
 neighbor $peer remote-as 65001
 neighbor $peer update-source $own
 neighbor $peer timers connect 1
 $provider
 address-family ipv4 unicast
  neighbor $peer next-hop-self
  $announce
CONF
}

start_provider() {
    cat > "$NETLAB_DIR/bird.conf" <<CONF
router id 10.1.11.1;
log stderr all;
protocol device {}
protocol kernel { ipv4 { export where source != RTS_STATIC; }; }
protocol static { ipv4; route 0.0.0.0/0 blackhole; route 10.1.11.0/24 blackhole; route 192.168.13.0/24 blackhole; }
protocol bgp {
    local as 65000; neighbor 10.1.14.2 as 65001; passive; error wait time 1, 1;
    graceful restart off; long lived graceful restart off;
    ipv4 { preference 190; import all; export where source = RTS_STATIC; };
}
protocol ospf {
    ipv4 { export where source = RTS_STATIC; };
    area 0 { interface "gm3" { type broadcast; hello 1; wait 2; retransmit 2; dead $dead_s; }; };
}
CONF
    netlab_start bird wan bird -f -c "$NETLAB_DIR/bird.conf" -s "$NETLAB_DIR/bird.ctl"
}

start_vrrp() {
    local dir=$NETLAB_DIR/gm$1
    netlab_start "vrrp$1" "gm$1" keepalived -nlPG -f "$dir/keepalived.conf" -p "$dir/keepalived.main" -r "$dir/keepalived.child"
}
start_frr() { # N DAEMON
    local dir=$NETLAB_DIR/gm$1
    LD_LIBRARY_PATH=$FRR netlab_start "$2$1" "gm$1" "$FRR/$2" -u root -g root -P 0 --log stdout --log-level info \
        -f "$dir/$2.conf" -i "$dir/$2.lock" -z "$dir/zserv" --vty_socket "$dir"
}

# Follows the order of a real boot: the branch is closed before it has interfaces, and routing starts after that.
boot_router() { # N
    local n=$1 net=10.1.$((12 + $1))
    forget_keys "gm$n"
    netlab_namespace "gm$n"
    must "gm$n (${backend[$n]}) is closed at boot" netlab_in "gm$n" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$n.conf" close
    netlab_in "gm$n" sysctl -qw net.ipv4.ip_forward=1
    ip_batch "gm$n" "link add wan0 up type veth peer name gm$n netns $NETLAB-wan; addr add $net.2/30 dev wan0; addr add $net.129/32 dev lo
        link add lan0 up type veth peer name gm$n netns $NETLAB-lan; addr add 192.168.14.$n/24 dev lan0"
    ip_batch wan "addr add $net.1/30 dev gm$n; link set gm$n up"
    ip_batch lan "link set gm$n up master br0"
    start_frr "$n" zebra
    netlab_wait 30 test -S "$NETLAB_DIR/gm$n/zserv"
    start_frr "$n" ospfd
    start_frr "$n" bgpd
    start_vrrp "$n"
}

# The namespace is deleted, so only the router's files survive.
crash_router() { # N
    local name
    kill -STOP "$(< "$NETLAB_DIR/vrrp$1.pid")" # Otherwise keepalived would restart its child.
    kill -KILL "$(< "$NETLAB_DIR/gm$1/keepalived.child")"
    for name in gm vrrp zebra ospfd bgpd; do netlab_stop "$name$1" KILL; done 2> /dev/null
    rm -f "$NETLAB_DIR/gm$1"/{zserv,keepalived.main,keepalived.child}
    ip_batch "gm$1" 'link del wan0; link del lan0'
    ip netns del "$NETLAB-gm$1"
}

build_network() {
    local conf=$NETLAB_DIR/ksd1.conf text
    netlab_up 1 1
    netlab_namespace lan
    netlab_namespace h2
    ip_batch lan "link add br0 up type bridge; link add h2 up master br0 type veth peer name eth0 netns $NETLAB-h2"
    ip_batch h2 'addr add 192.168.14.10/24 dev eth0; link set eth0 up; route add default via 192.168.14.1'
    ip_batch h1 'addr add 192.168.113.10/24 dev eth0'
    ip_batch gm1 'addr add 192.168.113.1/24 dev lan0'
    ip_batch wan 'route add 192.168.113.0/24 via 10.1.13.2'
    netlab_psk > /dev/null
    NETLAB_QUICK=1 netlab_ksd_conf 1
    text=$(sed 's/algorithm = "rsa"; bits = 2048;/algorithm = "ecdsa256";/; s/ activation_s = 1;/ activation_s = 2;/; s/policy = .*/POLICY/' "$conf")
    echo "${text/POLICY/policy = ( { src = \"0.0.0.0/0\"; dst = \"0.0.0.0/0\"; \} );}" > "$conf"
    write_member_conf 1 10.1.13.2
    write_router_confs 2 3
    write_router_confs 3 2
    # The provider records which routers have carried the hosts' ESP, and in which direction.
    netlab_in wan nft -f - <<'NFT'
table ip provider {
    set paths { type ifname . ifname; flags dynamic; }
    chain broken { type filter hook prerouting priority 0; }
    chain forward { type filter hook forward priority 0; ip protocol esp ip length 1000-1200 add @paths { iifname . oifname }; }
}
NFT
}

has_route() { [[ $(ip -n "$NETLAB-$1" route show "$2") =~ $3 ]]; } # NAMESPACE PREFIX REGEX
routes_are_learned() {
    has_route gm2 10.1.11.0/24 'nhid .* dev wan0 proto bgp' && has_route gm3 10.1.11.0/24 'nhid .* dev wan0 proto ospf' &&
        has_route wan 10.1.14.129 'dev gm2' && has_route wan 10.1.15.129 'dev gm3'
}
adjacencies_are_up() {
    logged 1 ospfd2 '-> Full' && logged 2 ospfd3 '-> Full' && logged 2 bgpd2 'ADJCHANGE.* Up' && logged 1 bgpd3 'ADJCHANGE.* Up'
}
protocol_changes() { grep -E 'AdjChg|ADJCHANGE|Entering' "$NETLAB_DIR"/{ospfd,bgpd,vrrp}[23].log; }
no_change_since() { diff - <(protocol_changes) <<< "$1"; }
has_virtual_address() { [[ $(ip -n "$NETLAB-gm$1" -br addr 2> /dev/null) == *' 192.168.14.1/'* ]]; }
only_master_is() { has_virtual_address "$1" && ! has_virtual_address $((5 - $1)); }
has_priority() { [[ $(grep 'effective priority' "$NETLAB_DIR/vrrp$1.log" | tail -n 1) == *" to $2" ]]; } # N PRIORITY
answers() { netlab_in "$1" ping -q -c 1 -W 1 -s 1000 -p $marker "$2" > /dev/null; }

# The large pings here are the only packets that the provider records.
traffic_uses() { # OUTBOUND_ROUTER INBOUND_ROUTER
    local paths
    answers h2 "${remote_addresses[1]}" || { echo "${remote_addresses[1]} does not answer"; return 1; }
    netlab_in wan nft flush set ip provider paths
    answers h2 "${remote_addresses[0]}" || { echo "${remote_addresses[0]} does not answer"; return 1; }
    answers h1 192.168.14.10 || { echo "h2 does not answer"; return 1; }
    paths=$(netlab_in wan nft list set ip provider paths)
    [[ $paths == *"\"gm$1\" . \"gm1\""* && $paths == *"\"gm1\" . \"gm$2\""* ]] &&
        [[ $paths != *"\"gm$((5 - $1))\" . "* && $paths != *" . \"gm$((5 - $2))\""* ]] || { echo "$paths"; return 1; }
}
settles() { # MASTER OUTBOUND_ROUTER INBOUND_ROUTER
    netlab_wait 30 only_master_is "$1" || { echo "gm$1 is not the only master"; return 1; }
    netlab_wait 40 traffic_uses "$2" "$3" || traffic_uses "$2" "$3" || return 1 # The last attempt prints the reason.
    only_master_is "$1"
}
expect() { must "$1: gm$2 is master, and traffic leaves through gm$3 and returns through gm$4" settles "${@:2}"; }

rekey_reaches_all() {
    local n before=()
    for n in 1 2 3; do before[n]=$(grep -c GM_RECV_REKEY "$NETLAB_DIR/gm$n.log"); done
    netlab_ksctl 1 rekey G1 &> /dev/null || return 1
    for n in 1 2 3; do netlab_wait 20 logged $((before[n] + 1)) "gm$n" GM_RECV_REKEY || return 1; done
    sleep $((2 + dead_s + 1)) # The new key takes effect, and a neighbour that it had cut off would time out.
}

# gm3 starts as a new member. gm2 has stored the ACL, which covers its routing sessions.
start_group() {
    netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
    netlab_wait 30 netlab_ksctl 1 show readyz
    netlab_start_gm 1
    must "gm1 registers" netlab_wait 60 logged 1 gm1 INSTALL_POLICIES_SUCCESS
    must "gm1 stores the ACL" netlab_wait 10 cp "$NETLAB_DIR/gm1.state" "$NETLAB_DIR/gm2.state"
}

check_start() {
    local n changes
    start_provider
    # The agents cannot register, so the routers stay closed.
    for n in 2 3; do
        netlab_in wan nft add rule ip provider broken iifname "gm$n" udp dport 848 drop
        boot_router $n
        netlab_start_gm $n
    done
    must "OSPF, eBGP and iBGP come up while the routers are closed" netlab_wait 60 adjacencies_are_up
    must "the routes to and from the key server are learned, with nexthop objects" netlab_wait 30 routes_are_learned
    for n in 2 3; do must "keepalived sees the agent of gm$n" netlab_wait 30 has_priority $n $((200 - 10 * n)); done
    must "gm2 is the only VRRP master" netlab_wait 20 only_master_is 2
    # These pings continue through every transition, so that a brief leak is captured.
    netlab_start ping1 h1 ping -q -i 0.5 -w 900 -p $marker 192.168.14.10
    for n in 0 1; do netlab_start "ping2-$n" h2 ping -q -i 0.5 -w 900 -p $marker "${remote_addresses[n]}"; done
    must "the closed site forwards nothing" eval '! answers h2 192.168.13.10'
    changes=$(protocol_changes)
    for n in 2 3; do
        netlab_in wan nft flush chain ip provider broken
        [ $n = 3 ] || netlab_in wan nft add rule ip provider broken ip saddr 10.1.15.129 udp dport 848 drop
        netlab_stop "gm$n" # This ends its back-off.
        netlab_start_gm $n
        must "gm$n registers" netlab_wait 60 logged 1 "gm$n" INSTALL_POLICIES_SUCCESS
        must "keepalived raises its priority" netlab_wait 30 has_priority $n $((220 - 10 * n))
    done
    expect "after registration" 2 2 2
    check "a rekey reaches all routers" rekey_reaches_all
    must "no adjacency or VRRP state changed during registration and the rekey" no_change_since "$changes"
    expect "after the rekey" 2 2 2
}

# The provider keeps sending the site's traffic to gm2, so only the choice of the gateway is checked.
check_agents() {
    local n changes
    changes=$(protocol_changes)
    netlab_stop ksd1
    netlab_stop gm2
    netlab_start_gm 2
    must "gm2 restarts without a key server" netlab_wait 30 answers h2 "${remote_addresses[0]}"
    check "that does not move the gateway" eval '! NETLAB_PATIENCE=1 netlab_wait 12 has_virtual_address 3'
    check "no adjacency or VRRP state changed" no_change_since "$changes"

    netlab_stop gm2
    must "the master's agent stops, and gm3 takes over" netlab_wait 30 only_master_is 3
    forget_keys gm2
    netlab_start_gm 2
    must "an agent without keys has a lower priority" netlab_wait 30 has_priority 2 180
    check "and does not take the gateway back" only_master_is 3
    netlab_stop gm3
    must "with one agent failed and one stopped, the site still has a gateway" netlab_wait 30 only_master_is 2
    netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
    netlab_wait 30 netlab_ksctl 1 show readyz
    netlab_stop gm2 # This ends its back-off.
    for n in 2 3; do netlab_start_gm $n; done
    for n in 2 3; do must "gm$n regains its priority" netlab_wait 60 has_priority $n $((220 - 10 * n)); done
    expect "the agents work again" 2 2 2
}

check_failures() {
    netlab_stop vrrp2
    expect "keepalived stops on gm2" 3 3 2
    # The carrier stays up, so OSPF later forms its adjacency again under a policy that has not been touched.
    netlab_in wan nft add rule ip provider broken iifname gm3 drop
    start_vrrp 2
    must "without its uplink, gm3 uses the iBGP routes" netlab_wait 30 has_route gm3 10.1.11.0/24 'dev lan0 proto bgp'
    expect "the backup's uplink fails" 2 2 2
    netlab_in wan nft flush chain ip provider broken
    must "gm3 uses its uplink again" netlab_wait 40 routes_are_learned

    netlab_in wan nft add rule ip provider broken iifname gm2 drop
    expect "the master's uplink drops all packets" 2 3 3
    ip_batch wan 'link set gm2 down'
    expect "the master's uplink loses its carrier" 3 3 3
    check "a rekey reaches gm2 through gm3" rekey_reaches_all
    netlab_in wan nft flush chain ip provider broken
    ip_batch wan 'link set gm2 up'
    expect "the uplink returns" 2 2 2

    ip_batch lan 'link set gm2 down'
    expect "the master's LAN fails" 3 3 3
    ip_batch lan 'link set gm2 up'
    expect "the LAN returns" 2 2 2

    crash_router 2
    expect "the master crashes" 3 3 3
    boot_router 2
    netlab_start_gm 2
    expect "the master boots" 2 2 2
}

wire_has() { strings "$NETLAB_DIR/wire.pcap" | grep -qF -- "$1"; }
check_wire() {
    local wire=$NETLAB_DIR/wire.pcap
    netlab_in ks1 ping -q -c 1 -p 656e646f6677697265 10.1.11.1 > /dev/null
    check "the capture shows a payload that was sent in cleartext" netlab_wait 10 wire_has endofwire
    netlab_stop wire
    check "the capture is complete" logged 1 wire '^0 packets dropped by kernel'
    check "no marked payload crossed an uplink" eval '! wire_has SECRET'
    check "the sites sent nothing but ESP" [ "$(netlab_count "$wire" 'src net 192.168.0.0/16 and not ip proto 50')" = 0 ]
}

two_routers_run() { # MASTER_BACKEND BACKUP_BACKEND REMOTE_BACKEND
    backend=([2]=$1 [3]=$2 [1]=$3)
    build_network
    netlab_start wire wan tcpdump -U -n -B 16384 -i any -Q in -w "$NETLAB_DIR/wire.pcap" ip
    netlab_wait 10 logged 1 wire 'listening on'
    start_group
    check_start
    check_agents
    check_failures
    check_wire
}
