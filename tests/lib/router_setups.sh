# shellcheck shell=bash
# router_setups.sh - a seeded generator of branch routers. Sourced after netlab.sh, on the host and in the test VM.
#
#   h0 - lan0 -+            +- wan0 -+
#              +- router ---+        +- core (key server) - farN - hostN    one remote site per ACL
#   h1 - lan1 -+            +- wan1 -+
#
# For each seed, setup_check builds a router, takes the agent to the drawn state under traffic, and checks that
#   - no marked payload reaches the core in cleartext, and no forged cleartext reaches a host;
#   - every flow is answered, except those that the manual says are blocked, for which explain must name the cause.
# The caller sets FLOWS to the program built from tests/vm/flows.c. With SETUPS_KERNEL=1, setups use 802.1Q and either
# a VRF or the xfrm back end. SETUPS_PLANT=1 plants a leak. SETUPS_FORCE="name=value ..." overrides what was drawn.

acls=(ipv4 ipv6 dual any ports)
server=172.31.0.1
declare -A setup causes

# Bash's own generator differs between versions.
draw() { # NAME VALUE...
    random=$(((random * 1103515245 + 12345) % 2147483648))
    setup[$1]=${*:2 + (random >> 12) % ($# - 1):1}
    [[ " ${SETUPS_FORCE:-} " =~ \ $1=([^ ]*) ]] && setup[$1]=${BASH_REMATCH[1]}
    description+=" $1=${setup[$1]}"
}
is() { [[ ${setup[$1]} =~ ^($2)$ ]]; }

setup_draw() { # SEED
    seed=$1 description="seed $1:"
    random=$(((seed * seed * 7919 + seed * 2654435761) % 2147483648))
    if [ "${SETUPS_KERNEL:-0}" = 1 ]; then
        draw backend user xfrm xfrm
        if is backend user; then draw vrf red; else draw vrf none red; fi
        draw lan plain bridge macvlan vlan
    else
        draw backend user
        draw vrf none
        draw lan plain bridge macvlan
    fi
    draw lan1 twelfth unlisted late routed routed-unlisted
    draw routing single failover ecmp rule-from rule-iif rule-mark rule-first
    draw wan1 listed unlisted
    draw nat none none exempt all
    draw identity wan loopback dynamic
    draw acl "${acls[@]}"
    draw state boot reboot unregistered running running running restarting killed
    for site in "${!acls[@]}"; do ! is acl "${acls[site]}" || break; done
    net=10.$((seed % 200 + 1)) # The key server limits registrations per address.
}

ip_batch() { ip -n "$NETLAB-$1" "${@:2}" -batch -; }
new_namespaces() {
    local name
    for name in "$@"; do
        ip netns add "$NETLAB-$name"
        netlab_in "$name" sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 \
            net.ipv6.conf.{all,default}.accept_dad=0 net.ipv4.conf.{all,default}.rp_filter=0
    done
}
# These functions print commands for ip_batch. LAN number N is 192.168.N.0/24 and fd00:N::/64.
lan_address() { printf '%s\n' "link set $1 up" "address add 192.168.$2.$3/24 dev $1" "address add fd00:$2::$3/64 dev $1 nodad"; }
wan_address() { printf '%s\n' "link set $1 up" "address add $2.$3.$4/24 dev $1" "address add fd99:$3::$4/64 dev $1 nodad"; }
default_routes() { printf '%s\n' "route add 0.0.0.0/0 via $1 ${3:-}" "route add ::/0 via $2 ${3:-}"; }
veth() { echo "link add $1 up type veth peer name $3 netns $NETLAB-$2"; }
join_vrf() { is vrf none || printf 'link set %s master red\n' "$@"; }

write_agent_conf() { # NAME SITE LOCAL DATAPATH
    echo "group = { name = \"G$2\"; identity = $((100 + $2)); }; servers = ( \"$server\" ); local = { $3 };
psk_file = \"$NETLAB_DIR/psk\"; ike = { proposals = [ \"aes256-sha256-ecp256\" ]; };
datapath = { $4 }; status_socket = \"$NETLAB_DIR/$1.sock\"; state_file = \"$NETLAB_DIR/$1.state\";" > "$NETLAB_DIR/$1.conf"
}

write_server_conf() {
    local four='src = "192.168.0.0/16"; dst = "192.168.0.0/16";' six='src = "fd00::/16"; dst = "fd00::/16";' groups='' i
    local deny='action = "deny"; protocol = "udp";' any4='src = "0.0.0.0/0"; dst = "0.0.0.0/0";' any6='src = "::/0"; dst = "::/0";'
    local policies=("{ $four }" "{ $six }" "{ $four }, { $six }"
        "{ action = \"deny\"; protocol = \"ospf\"; $any4 }, { action = \"deny\"; protocol = \"tcp\"; $any4 dst_port = 179; }, { $any4 }, { $any6 }"
        "{ $deny $four dst_port = 7001; }, { $deny $four src_port = 7001; }, { $deny $six dst_port = 7001; },
         { $deny $six src_port = 7001; }, { protocol = \"udp\"; $four }, { protocol = \"udp\"; $six }")
    for i in "${!acls[@]}"; do
        groups+="${groups:+,} { name = \"G$i\"; identity = $((100 + i)); server_address = \"$server\"; policy = ( ${policies[i]} ); }"
    done
    echo "node = { listen = \"$server\"; data_dir = \"$NETLAB_DIR/ks.data\"; node_key_file = \"$NETLAB_DIR/ks.key\"; };
ike = { proposals = [ \"aes256-sha256-ecp256\" ]; }; signing = { algorithm = \"ecdsa256\"; };
psk = ( { peer = \"10.0.0.0/8\"; secret_file = \"$NETLAB_DIR/psk\"; } ); groups = ( $groups );" > "$NETLAB_DIR/ksd.conf"
}

start_agent() { netlab_start "$1" "$1" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/$1.conf"; }
agent() { ip netns exec "$NETLAB-router" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/router.conf" "$@"; }
logged() { [[ $(< "$NETLAB_DIR/$1.log") == *$2* ]]; }

# Builds the parts that all setups share.
setups_begin() {
    local i n
    umask 077
    mkdir -p "$NETLAB_DIR/ks.data"
    netlab_psk > /dev/null
    new_namespaces core h0 h1
    printf '%s\n' 'link set lo up' "address add "{$server,192.168.250.1,fd00:250::1}" dev lo" | ip_batch core
    write_server_conf
    netlab_start ksd core "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd.conf"
    netlab_start wire core "$FLOWS" watch
    netlab_start h0 h0 "$FLOWS" echo
    netlab_wait 30 netlab_in core "$NETLAB_BIN/ksctl" show readyz || return
    for i in "${!acls[@]}"; do
        n=$((200 + i))
        new_namespaces "far$i" "host$i"
        { veth wan0 core "far$i"; veth lan0 "host$i" eth0; echo 'link set lo up'
          wan_address wan0 10.0 $n 2; lan_address lan0 $n 1; default_routes 10.0.$n.1 fd99:$n::1; } | ip_batch "far$i"
        { lan_address eth0 $n 10; default_routes 192.168.$n.1 fd00:$n::1; } | ip_batch "host$i"
        { wan_address "far$i" 10.0 $n 1
          printf 'route add %s\n' "192.168.$n.0/24 via 10.0.$n.2" "fd00:$n::/64 via fd99:$n::2"; } | ip_batch core
        write_agent_conf "far$i" "$i" "address = \"10.0.$n.2\";" 'backend = "user"; wan = "wan0"; lan = [ "lan0" ];'
        start_agent "far$i"
        netlab_start "host$i" "host$i" "$FLOWS" echo
    done
    for i in "${!acls[@]}"; do netlab_wait 30 logged "far$i" GM_REGS_COMPL || return; done
}

write_router_conf() {
    local lans='"lan0"' wans='"wan0"' identity='port = 848;' i
    if is lan1 twelfth; then for i in {10..19}; do lans+=", \"spare$i\""; done; fi
    ! is lan1 'twelfth|routed' || lans+=', "lan1"'
    is wan1 unlisted || wans+=', "wan1"'
    ! is identity wan || identity+=" address = \"$net.1.2\";"
    ! is identity loopback || identity+=" address = \"$net.9.9\";"
    is vrf none || identity+=' vrf = "red";'
    write_agent_conf router "$site" "$identity" "backend = \"${setup[backend]}\"; wan = [ $wans ]; lan = [ $lans ];"
}

router_commands() {
    local loopback=lo i
    echo 'link set lo up'
    is vrf none || { echo 'link add red up type vrf table 10'; loopback=red; }
    ! is identity loopback || echo "address add $net.9.9/32 dev $loopback"
    veth wan0 core up0
    veth wan1 core up1
    case ${setup[lan]} in
    bridge) veth port0 h0 port0; printf '%s\n' 'link add lan0 type bridge' 'link set port0 master lan0' ;;
    vlan) veth port0 h0 port0; echo 'link add lan0 link port0 type vlan id 10' ;;
    *) veth lan0 h0 port0 ;;
    esac
    join_vrf wan0 wan1 lan0
    wan_address wan0 "$net" 1 2
    wan_address wan1 "$net" 2 2
    lan_address lan0 1 1
    if is lan macvlan; then
        echo 'link add vrrp0 link lan0 address 00:00:5e:00:01:01 type macvlan mode bridge'
        join_vrf vrrp0
        lan_address vrrp0 1 254
    fi
    if is lan1 twelfth; then for i in {10..19}; do echo "link add spare$i link lan0 type macvlan"; join_vrf "spare$i"; done; fi
    default_routes "$net.1.1" fd99:1::1 "dev wan0 metric 10 table $table"
    is routing single || default_routes "$net.2.1" fd99:2::1 "dev wan1 metric 20 table $table"
}

host_commands() {
    local device=port0 gateway=1
    if is lan vlan; then device=eth0; printf '%s\n' 'link set port0 up' 'link add eth0 link port0 type vlan id 10'; fi
    lan_address $device 1 10
    if is lan macvlan; then gateway=254; echo 'neighbour add 192.168.1.254 lladdr 00:00:5e:00:01:01 dev port0'; fi
    default_routes 192.168.1.$gateway fd00:1::$gateway
}

return_routes() { printf 'route replace %s\n' {192.168.0.0/22,"$net.9.9"}" via $net.$1.2" "fd00::/30 via fd99:$1::2"; }

add_lan1() {
    { veth lan1 h1 eth0; join_vrf lan1; lan_address lan1 2 1
      ! is lan1 'routed.*' || printf "route add %s dev lan1 table $table\n" '192.168.3.0/24 via 192.168.2.10' 'fd00:3::/64 via fd00:2::10'
    } | ip_batch router &&
        { lan_address eth0 2 10; lan_address eth0 3 10; default_routes 192.168.2.1 fd00:2::1; } | ip_batch h1
}

# The exemptions are those of docs/how-to/firewall.md.
add_firewall() {
    local nat='' mark=''
    is nat none || nat='oifname { wan0, wan1 } meta nfproto ipv4 udp sport 848 accept; oifname { wan0, wan1 } meta nfproto ipv4 masquerade'
    ! is nat exempt || nat="meta l4proto esp accept; rt ipsec exists accept; $nat"
    ! is routing rule-mark || mark='iifname { lan0, vrrp0 } meta mark set 0x20'
    [ -z "$nat$mark" ] || netlab_in router nft "table inet site {
        chain pre { type filter hook prerouting priority mangle; $mark
        }
        chain post { type nat hook postrouting priority srcnat; $nat
        }
    }"
}

build_router() {
    router_commands | ip_batch router && host_commands | ip_batch h0 && add_firewall &&
        { wan_address up0 "$net" 1 1; wan_address up1 "$net" 2 1; return_routes 1; } | ip_batch core &&
        { is lan1 late || add_lan1; }
}

add_rule() { # PRIORITY IPV4_SELECTOR [IPV6_SELECTOR]
    { printf "route add throw %s table 100\n" 192.168.0.0/22 fd00::/30
      default_routes "$net.2.1" fd99:2::1 'dev wan1 table 100'; echo "rule add priority $1 $2 lookup 100"; } | ip_batch router &&
        echo "rule add priority $1 ${3:-$2} lookup 100" | ip_batch router -6
}

# These changes happen under traffic, after the agent has reached its state.
change_router() {
    ! is lan1 late || add_lan1 || return
    case ${setup[routing]} in
    single) return ;;
    failover) echo 'link set wan0 down' | ip_batch router ;;
    ecmp) printf "route add %s metric 5 table $table nexthop via %s dev wan0 nexthop via %s dev wan1\n" \
        192.168.192.0/18 "$net".{1,2}.1 fd00:200::/24 fd99:{1,2}::1 | ip_batch router ;;
    rule-from) add_rule 100 'from 192.168.1.0/24' 'from fd00:1::/64' ;;
    rule-first) add_rule 1 'from 192.168.1.0/24' 'from fd00:1::/64' ;;
    rule-iif) add_rule 100 'iif lan0' ;;
    rule-mark) add_rule 100 'fwmark 0x20' ;;
    esac || return
    # The kernel back end receives only on listed uplinks.
    if is backend user || is wan1 listed; then return_routes 2 | ip_batch core; fi
}

# Sets cause to what explain may say about a flow that the manual does not promise to carry.
documented_cause() { # NAME FAMILY
    cause=''
    if is nat all && [ "$2" = 4 ]; then cause+='|masquerades protected|source NAT'; fi
    if is lan1 routed-unlisted && [ "$1" = second ]; then cause+='|dropped in . s on lan1'; fi
    if is backend user && is routing rule-first && [ "$1" != second ]; then cause+='|on wan1: protected traffic is routed'; fi
    if is backend xfrm && is wan1 unlisted && ! is routing single; then cause+='|routes use wan1|dropped in . s on wan1'; fi
    if [ "$1" = unbound ] && { is vrf red || [ "${setup[backend]}$2" = xfrm6 ]; }; then cause+="|from an uplink's address"; fi
    cause=${cause#|}
}

add_flow() { # NAME FAMILY NAMESPACE DEVICE SOURCE DESTINATION PORT LENGTH
    local flow="$seed-$1$2,$NETLAB-$3,$4,$5,$6,$7,$8"
    documented_cause "$1" "$2"
    all_flows+=("$flow")
    if [ -z "$cause" ]; then promised+=("$flow"); else causes[$flow]=$cause; fi
}

plan_flows() {
    local family p dot far device=- second=2
    all_flows=() promised=() forged=() local_flows=() causes=()
    is vrf none || device=red
    ! is lan1 'routed.*' || second=3
    for family in 4 6; do
        ! is acl "ipv$((10 - family))" || continue
        if [ $family = 4 ]; then p=192.168. dot=.; else p=fd00: dot=::; fi
        far=$p$((200 + site))${dot}10
        add_flow host $family h0 - - "$far" 7000 100
        add_flow fragments $family h0 - - "$far" 7000 3000
        add_flow second $family h1 - "$p$second${dot}10" "$far" 7000 100
        ! is acl ports || add_flow denied $family h0 - - "$far" 7001 100
        # Before its first registration, a member has no ACL to apply to its own packets.
        is state 'boot|unregistered' || add_flow own $family router $device "${p}1${dot}1" "$far" 7000 1440
        is state 'boot|unregistered|reboot' || add_flow unbound $family router $device - "$far" 7000 100
        local_flows+=("$seed-local$family,$NETLAB-h1,-,${p}2${dot}10,${p}1${dot}10,7000,100")
        forged+=("$seed-forged$family,$NETLAB-core,-,${p}250${dot}1,${p}1${dot}10,7000,100")
    done
}

complain() { echo "$description $*"; return 1; }
is_protecting() { [[ $(agent show crypto gdoi) == *'Data path'*': works'* ]]; }
register() { start_agent router; netlab_wait 20 is_protecting || complain 'did not register'; }
stop_now() { # NAME SIGNAL
    local pid
    [ -f "$NETLAB_DIR/$1.pid" ] || return 0
    pid=$(< "$NETLAB_DIR/$1.pid")
    kill "-$2" "$pid"
    wait "$pid"
    rm "$NETLAB_DIR/$1.pid"
} 2> /dev/null

remove_router() {
    stop_now router "$1"
    # Deleting a namespace removes its interfaces only later, and their peers' names are needed at once.
    printf '%s\n' "link set "{wan0,wan1,lan0,lan1,port0}" group 9" 'link delete group 9' | ip_batch router -force 2> /dev/null
    ip netns delete "$NETLAB-router"
}

# As gm-agent-closed.service does, the guard is installed before any interface exists.
boot_router() { new_namespaces router; agent close && build_router || complain 'cannot be built'; }

reach_state() {
    boot_router || return
    case ${setup[state]} in
    boot) ;;
    unregistered)
        echo "route add blackhole $server table $table" | ip_batch router
        start_agent router
        netlab_wait 20 agent show crypto gdoi ;;
    reboot) register && netlab_wait 10 test -s "$NETLAB_DIR/router.state" && remove_router USR2 && boot_router ;;
    *) register ;;
    esac || return
    netlab_start traffic core "$FLOWS" for 120000 "${all_flows[@]}"
    if is state restarting; then stop_now router USR2; register || return; fi
    if is state killed; then stop_now router KILL; fi
    if [ "${SETUPS_PLANT:-0}" = 1 ]; then netlab_in router nft 'add element ip6 quorate_gdoi0_guard inside { wan1 }'; fi
    change_router || complain 'cannot be changed'
}

must_flow() { local lost; lost=$("$FLOWS" until 15000 "$@") || complain "no answer: $lost"; }
explains() { explanation=$(agent explain 2>&1); [[ $explanation =~ $1 ]]; }
guard_has_counted() { [[ $(netlab_in router nft list counters) =~ packets\ [1-9] ]]; }

# explain stops at the first cause that it finds, so any blocked flow's cause is accepted.
check_blocked_flows() {
    local lost flow wanted='' blocked=()
    lost=$("$FLOWS" until 400 "${!causes[@]}") && return
    for flow in "${!causes[@]}"; do
        [[ $lost != *"${flow%%,*} "* ]] || { wanted+="|${causes[$flow]}"; blocked+=("$flow"); }
    done
    netlab_start traffic core "$FLOWS" for 120000 "${blocked[@]}"
    explains "${wanted#|}" || explains "${wanted#|}" || "$FLOWS" until 400 "${blocked[@]}" > /dev/null ||
        complain "explain does not name the cause for $lost: $explanation"
}

check_traffic() {
    case ${setup[state]} in
    running | restarting) must_flow "${promised[@]}" "${local_flows[@]}" && stop_now traffic TERM && check_blocked_flows ;;
    unregistered) must_flow "${local_flows[@]}" && { explains 'FAILS.*(no key|branch is closed|waiting for)' || complain "explain does not name the cause: $explanation"; } ;;
    killed) is lan1 late || must_flow "${local_flows[@]}" ;;
    *) netlab_wait 10 guard_has_counted || complain 'the guard counted nothing' ;;
    esac
}

# A last datagram on the core's loopback interface proves that the detector works and has caught up.
detector_is_current() { "$FLOWS" for 1 "$seed-end,$NETLAB-core,-,-,$server,7000,100"; logged wire "$seed-end"; }
check_wire() {
    local leaks
    "$FLOWS" for 160 "${all_flows[@]}" "${forged[@]}" > /dev/null
    netlab_wait 10 detector_is_current || complain 'the detector does not work' || return
    leaks=$(grep -vE -e '-(end|denied.|forged.)$' "$NETLAB_DIR/wire.log" | sort -u)
    [ -z "$leaks" ] || complain "LEAK: ${leaks//$'\n'/ }" || return
    ! logged h0 forged || complain 'forged cleartext reached a host'
}

setup_prepare() {
    table=main
    is vrf none || table=10
    rm -f "$NETLAB_DIR/router.state"
    truncate -s 0 "$NETLAB_DIR"/{wire,h0,router}.log
    write_router_conf
    plan_flows
}

# Checks the setup that setup_draw chose.
setup_check() {
    local result=0
    setup_prepare
    if reach_state; then
        check_traffic || result=1
        check_wire || result=1
    else
        result=1
    fi
    stop_now traffic TERM
    [ $result = 0 ] || { eval "${SETUPS_DEBUG:-}"; tail -n 5 "$NETLAB_DIR/router.log"; }
    remove_router USR2
    ! grep -E 'Sanitizer|runtime error:|sandbox denied' "$NETLAB_DIR/router.log" && return $result
}

setups_run() { # FIRST_SEED COUNT
    local n
    for ((n = $1; n < $1 + $2; n++)); do
        setup_draw $n
        check "$description" setup_check
    done
}
