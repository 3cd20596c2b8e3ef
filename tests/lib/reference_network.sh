# shellcheck shell=bash
# reference_network.sh - a customer's network in namespaces, with default settings. Source it after e2e.sh, in a private mount namespace.
#
#   site  router     particulars
#   1     dc1, dc1b  VRRP pair with a virtual MAC, loopback identities, BGP; hosts ks1, DNS and DHCP
#   2, 3  dc2, dc3   loopback identities; host ks2 and ks3, whose disk takes 250 ms to sync
#   4     campus     two ECMP uplinks, eleven LANs, and a twelfth from refnet_add_lan
#   5     shop       DHCP uplink, unlisted backup uplink, DHCP relay, clock at 1970
#   6     remote     600 ms round trip, MTU 1400, certificate from an intermediate CA
#   -     branches   REFNET_BRANCHES agents without a data path, in one process (tests/torture/agent_crowd.c)
#
# Site N has host hN in 192.168.N.0/24 and fd00:N::/64. The data centres are 40 to 110 ms apart, at 10 Mbit/s with 1 % loss.
# 802.1Q, VRFs and kernel ESP need the test VM: see tests/vm/guest/{setups,vrfs}.sh and tests/vm/services.
. "$root/tests/lib/protocol.sh"
. "$root/tests/lib/router_setups.sh"
. "$root/tests/lib/wan.sh"

routers=(dc1 dc1b dc2 dc3 campus shop remote)
declare -A identity=([dc1]=10.9.0.1 [dc1b]=10.9.0.11 [dc2]=10.9.0.2 [dc3]=10.9.0.3 [campus]=10.9.0.4 [shop]=10.0.5.2 [remote]=10.0.6.2)
: "${REFNET_BRANCHES:=200}"
: "${REFNET_TEK_S:=300}" # The only departure from the defaults, which schedule a rekey once an hour.

router_uses_gikev2() {
    local n
    for n in "${!routers[@]}"; do [ "${routers[n]}" != "$1" ] || break; done
    uses_gikev2 $((n + ${SEED:-1} + 1))
}
ks() { netlab_ksctl 1 "$@"; }
member() { netlab_in "$1" "$NETLAB_BIN/gm-agent" -c "$PWD/$1.conf" "${@:2}"; }
# Running programs have the file mapped, so it must not be truncated.
set_clock() { python3 -c 'import os, struct, sys; os.write(os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT, 0o600), struct.pack("=q", int(sys.argv[2])))' "$1.offset" "$2"; }

add_uplink() { # ROUTER DEVICE LINK
    { veth "$2" wan "up$3"; wan_address "$2" 10.0 "$3" 2; default_routes "10.0.$3.1" "fd99:$3::1" "metric $3"; } | ip_batch "$1"
    wan_address "up$3" 10.0 "$3" 1 | ip_batch wan
}
route_site() { printf 'route replace %s\n' "192.168.$1.0/24 via 10.0.$2.2 metric 100" "fd00:$1::/64 via fd99:$2::2" | ip_batch wan; } # LAN LINK
attach() { # NAMESPACE DEVICE SITE HOST: the site's switch is a bridge on its host.
    { echo 'link set lo up'; veth "$2" "h$3" "to-$1"; lan_address "$2" "$3" "$4"; } | ip_batch "$1"
    echo "link set to-$1 master br0 up" | ip_batch "h$3"
}
add_host() {
    new_namespaces "h$1"
    { printf '%s\n' 'link set lo up' "link add br0 address 02:00:00:00:00:$1 type bridge"; lan_address br0 "$1" 10
      default_routes "192.168.$1.1" "fd00:$1::1"; } | ip_batch "h$1"
}
refnet_add_lan() { add_host 52; attach campus vlan52 52 1; route_site 52 14; }

build_sites() {
    local n name
    new_namespaces wan "${routers[@]}" ks{1..3} branches
    for n in {1..6}; do add_host "$n"; done
    n=0
    for name in dc{1..3} campus shop remote; do
        add_uplink "$name" wan0 $((++n))
        attach "$name" lan0 $n $((n == 1 ? 2 : 1))
        route_site $n $n
    done
    add_uplink dc1b wan0 11 && attach dc1b lan0 1 3
    add_uplink campus wan1 14 && add_uplink shop backup0 15 && add_uplink branches wan0 7
    for name in dc1 dc1b dc2 dc3 campus; do netlab_in "$name" ip address add "${identity[$name]}" dev lo; done
    { for n in 2 3 4; do echo "route add 10.9.0.$n via 10.0.$n.2"; done
      printf '%s\n' 'link set lo up' 'route delete 192.168.1.0/24' 'route add 10.8.0.0/16 via 10.0.7.2' 'link set up6 mtu 1400'; } | ip_batch wan
    netlab_in remote ip link set wan0 mtu 1400
    netlab_in shop sysctl -qw net.ipv{4,6}.conf.all.ignore_routes_with_linkdown=1
    { printf 'route add %s metric 1 nexthop via %s nexthop via %s\n' 0.0.0.0/0 10.0.{4,14}.1 ::/0 fd99:{4,14}::1
      for n in {41..50}; do echo "link add vlan$n link lan0 type macvlan"; lan_address "vlan$n" "$n" 1; done; } | ip_batch campus
    for n in 1 2 3; do attach ks$n eth0 $n 5; default_routes 192.168.$n.1 fd00:$n::1 | ip_batch ks$n; done
    for n in 1:20 11:20 2:20 3:90; do wan_delay wan "up${n%:*}" "${n#*:}" 1 || return; done
    for name in dc1 dc1b dc2 dc3; do wan_rate $name wan0 10mbit; done
    wan_delay wan up6 580
}

write_service_files() {
    local name link
    local common='protocol device {} template bgp peer { connect delay time 1; connect retry time 2; error wait time 1, 2; ipv4 { import all; export all; }; }'
    echo "router id 10.0.0.1; $common protocol kernel { ipv4 { export all; }; }" > wan.bird
    for name in dc1 dc1b; do
        link=${identity[$name]##*.}
        echo "protocol bgp from peer { local as 65000; neighbor 10.0.$link.2 as 65001; }" >> wan.bird
        echo "router id ${identity[$name]}; $common protocol direct { ipv4; interface \"lo\", \"lan0\"; }
              protocol bgp from peer { local as 65001; neighbor 10.0.$link.1 as 65000; }" > $name.bird
        printf "vrrp_instance v%s {\n interface lan0\n use_vmac vrrp%s\n virtual_router_id 1\n priority $((100 - link))\n virtual_ipaddress {\n %s\n }\n}\n" \
            4 4 192.168.1.1/32 6 6 $'fe80::1\n fd00:1::1/128' > $name.vrrp
    done
    # shellcheck disable=SC2016
    printf '#!/bin/sh\n[ "$1" != bound ] || { ip address replace "$ip/24" dev wan0; ip route replace default via "$router" metric 5; }\n' > lease.sh
    chmod +x lease.sh
    echo 'nameserver 192.168.1.10' > resolv.conf
    mount --bind resolv.conf /etc/resolv.conf
}

start_bgp() { netlab_start "$1-bgp" "$1" bird -f -c "$1.bird" -s "$1.ctl"; }
start_dns() {
    netlab_start dns h1 dnsmasq -d -C /dev/null --no-resolv --no-hosts --local=/test/ --no-ping --leasefile-ro \
        --dhcp-range=192.168.5.100,192.168.5.110,255.255.255.0 --host-record={ks1.test\,192.168.1.5,ks2.test\,192.168.2.5,ks3.test\,192.168.3.5}
}
start_router_services() {
    case $1 in
    dc1*) start_bgp "$1"; netlab_start "$1-vrrp" "$1" keepalived -nlP -f "$PWD/$1.vrrp" -p "$PWD/$1.main" -r "$PWD/$1.child" ;;
    shop) netlab_in shop ip -4 address flush dev wan0
          netlab_start shop-dhcp shop busybox udhcpc -f -i wan0 -T 1 -A 1 -s "$PWD/lease.sh" ;;
    esac
}

# refnet_start NAME: a key server, a router's agent or "branches".
refnet_start() {
    local clock=world program=gm-agent arguments=(-c "$PWD/$1.conf") preload=$PWD/wall_offset.so
    [ "$1" != shop ] || clock=shop
    [[ $1 != ks* ]] || program=ksd
    [ "$1" != branches ] || program=../tests/agent_crowd arguments=(branches.conf branches.csv)
    [ "$1/$QUORATE_PROTOCOL" != branches/mixed ] || arguments+=(--mixed)
    [ "$1" != ks3 ] || preload+=" $PWD/slow_disk.so"
    netlab_start "$1" "$1" env WALL_OFFSET="$PWD/$clock.offset" SLOW_DISK="$PWD/ks3.sync" LD_PRELOAD="$preload" "$NETLAB_BIN/$program" "${arguments[@]}"
}

issue() { # NAME [CA EXTENSION...]
    local extensions=() extension
    for extension in "${@:3}"; do extensions+=(-addext "$extension"); done
    openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj "/CN=$1" -keyout "$1.private" -out "$1.pem" ${2:+-CA "$2.pem" -CAkey "$2.private"} "${extensions[@]}" 2> /dev/null
}

write_server_files() {
    local n any acl='' tek=''
    [ "$REFNET_TEK_S" = 3600 ] || tek="tek = { lifetime_s = $REFNET_TEK_S; };"
    issue root && issue intermediate root && issue remote intermediate basicConstraints=CA:FALSE "subjectAltName=IP:${identity[remote]}" || return
    cat intermediate.pem >> remote.pem
    netlab_psk > /dev/null
    for n in 1 2 3; do
        issue ks$n root basicConstraints=CA:FALSE "subjectAltName=IP:192.168.$n.5,DNS:ks$n.test"
        echo "node = { listen = \"0.0.0.0\"; data_dir = \"$PWD/ks$n.data\"; node_key_file = \"$PWD/ks$n.key\"; };
            ike = { certificate = \"$PWD/ks$n.pem\"; private_key = \"$PWD/ks$n.private\";$protocol_ike };
            cluster = { listen = \"0.0.0.0\"; advertise = \"ks$n.test\"; peers = \"ks1.test,ks2.test,ks3.test\"; bootstrap_secret_file = \"$PWD/psk\"; };" > ks$n.conf
    done
    for any in 0.0.0.0/0 ::/0; do
        acl+=${acl:+,}$(printf "{ action = \"deny\"; src = \"$any\"; protocol = %s; }, " '"tcp"; '{src,dst}'_port = "bgp"' '"ospf"')"{ src = \"$any\"; }"
    done
    echo "trust_anchors = ( \"$PWD/root.pem\" ); groups = ( { name = \"G1\"; identity = 1; $tek server_address = \"192.168.1.5\";
        branches_only = true;$protocol_group mode = \"receive-only\"; policy = ( $acl ); } );" > policy.conf
}

refnet_build() {
    local name
    umask 077
    cd "$NETLAB_DIR" || return
    FLOWS=$PWD/flows
    gcc -O1 "$root/tests/vm/flows.c" -o flows && gcc -O1 -shared -fPIC "$root/tests/lib/wall_offset.c" -o wall_offset.so &&
        wan_compile slow_disk slow_disk.so -shared -fPIC && build_sites && write_service_files && write_server_files || return
    wan_sync_ms ks3 250
    set_clock world 0
    set_clock shop $((1000 - $(date +%s)))
    start_bgp wan
    netlab_start provider wan dnsmasq -d -C /dev/null --port=0 --no-ping --leasefile-ro --dhcp-authoritative --dhcp-range=10.0.5.2,10.0.5.2
    for name in "${routers[@]}"; do start_router_services "$name"; done
    for name in h{1..6}; do netlab_start "$name" "$name" "$FLOWS" echo; done
    start_dns
}

write_member_file() { # NAME ADDRESS SERVERS BACKEND
    enrolled_conf "$1" 'name = "G1"; identity = 1;' "$3" "address = \"$2\";" "backend = \"$4\"; wan = \"wan0\"; lan = [ \"lan0\" ];"
}

# Only the paths of an enrolled file are changed, and the campus gets its second uplink.
refnet_enrol() {
    local address=${identity[$1]} lans=(--lan=lan0)
    if [ "$1" = remote ]; then
        write_member_file remote "$address" '"ks1.test", "ks2.test", "ks3.test"' auto
        sed -i "s|^psk_file.*|certificate = \"$PWD/remote.pem\"; private_key = \"$PWD/remote.private\"; trust_anchors = \"$PWD/root.pem\";|" remote.conf
        ! router_uses_gikev2 remote || echo 'protocol = "gikev2";' >> remote.conf
        netlab_wait 10 ks branch add "$address" --group G1 --site remote --credential certificate
        return
    fi
    [ "$1" != campus ] || lans+=(--lan=vlan{41..50})
    netlab_wait 10 ks branch add "$address" --group G1 --site "$1" &&
        member "$1" enrol --server ks1.test --server ks2.test --token "$(ks enrol token G1 "$address")" --wan wan0 "${lans[@]}" > /dev/null || return
    ! router_uses_gikev2 "$1" || echo 'protocol = "gikev2";' >> "$1.conf"
    sed -i "s|/run/quorate/gm-agent|$PWD/$1|" "$1.conf"
    [ "$1" != campus ] || sed -i 's/wan = "wan0"/wan = [ "wan0", "wan1" ]/' campus.conf
}

# Without a data path these agents could not reach DNS, so they list addresses.
refnet_add_branches() {
    local n
    echo identity,secret > branches.csv
    for ((n = 1; n <= REFNET_BRANCHES; n++)); do
        echo "10.8.$((n / 250)).$((n % 250 + 1)),$SRANDOM-$SRANDOM-$SRANDOM-$SRANDOM"
    done >> branches.csv
    printf '%s\n' 'link set lo up' 'route add local 10.8.0.0/16 dev lo' | ip_batch branches
    write_member_file branches 10.8.0.2 '"192.168.1.5", "192.168.2.5", "192.168.3.5"' none
    [ "$QUORATE_PROTOCOL" != gikev2 ] || echo 'protocol = "gikev2";' >> branches.conf
    for ((n = 2; n <= REFNET_BRANCHES + 1; n += 5000)); do # the limit per file
        sed -n "1p; $n,+4999p" branches.csv > part.csv
        ks branch add --csv part.csv --group G1 > /dev/null || return
    done
}
