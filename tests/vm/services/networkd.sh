# shellcheck shell=bash
# networkd.sh - for tests/long/networkd.sh: systemd-networkd manages the router of branch.sh. By default, it removes the addresses of a link
# without carrier, and the routing rules of other programs. The router's own unbound traffic to site 2 must always be encrypted or dropped.
. /suite/branch.sh
config=/etc/systemd/network

network() { printf '%s\n' '[Match]' "Name=$1" '[Network]' LinkLocalAddressing=no IPv6AcceptRA=no "${@:2}" > "$config/$1.network"; } # LINK LINE...
vlan() { # ID ADDRESS
    ip link add link lan0 name "lan0.$1" type vlan id "$1"
    network "lan0.$1" "Address=$2"
}
uplink() { # LINE...
    network wan0 Address=10.1.13.2/24 '[Route]' Destination=10.0.0.0/8 Gateway=10.1.13.1 '[Route]' Destination=192.168.0.0/16 Gateway=10.1.13.1 "$@"
}
configured() { /lib/systemd/systemd-networkd-wait-online --timeout=30 --interface={wan0,inet0,lan0.10,lan0.20}:routable; }
start_networkd() {
    local link
    ip link set lan0 up
    vlan 10 192.168.13.1/24
    vlan 20 192.168.23.1/24
    network inet0 Address=203.0.113.2/24 Gateway=203.0.113.1
    uplink
    # networkd waits until udev has recorded a link, and the image has no udev.
    mkdir -p /run/udev/data
    for link in /sys/class/net/*/ifindex; do echo I:1 > "/run/udev/data/n$(< "$link")"; done
    systemctl unmask dbus.{service,socket} && systemctl start dbus && systemctl start systemd-networkd && configured
}

observe() { # NAMESPACE MATCH
    netlab_in "$1" nft "table ip observer { counter seen {}; chain prerouting { type filter hook prerouting priority 0; $2 counter name seen; }; }"
}
observed() { # NAMESPACE OPERATOR NUMBER: tests the number of packets since the last call.
    [[ $(netlab_in "$1" nft reset counter ip observer seen) =~ packets\ ([0-9]+) ]] || return
    echo "${BASH_REMATCH[1]} packets at $1"
    test "${BASH_REMATCH[1]}" "$2" "$3"
}
# Each datagram has a new socket. Real-time priority lets the sender run before the agent can repair anything.
start_syslog() {
    netlab_start unbound gm1 chrt 1 bash -c '. /suite/sites.sh; while sleep 0.02; do echo sent; echo > /dev/udp/192.168.14.10/514; done 2> /dev/null'
}
syslog_arrives() { observed h2 -ge 0 && await_packets 10 && observed h2 -ge 9; }
check_traffic() { # SITUATION
    check "$state, $1: the router's traffic arrives from a LAN address" netlab_wait 20 syslog_arrives
    check "$state, $1: the hosts exchange traffic" netlab_wait 10 sites_talk
    check "$state, $1: no cleartext crossed the WAN" observed wan = 0
    check "$state, $1: no cleartext reached the Internet" observed internet = 0
}

has_lan_address() { ip -4 address show to 192.168.0.0/16 | grep inet; }
lose_carrier() {
    at switch 'link set trunk down'
    check "$state: networkd removes the LAN addresses without carrier" netlab_wait 10 not has_lan_address
    check "$state: the router keeps sending" await_packets 100
    # This connection keeps the source address that it gets now, also after the carrier has returned.
    netlab_start connection gm1 bash -c 'echo > /dev/tcp/192.168.14.10/601'
    await_packets 10
    at switch 'link set trunk up'
    at h1 'route replace default via 192.168.13.1'
    at hvoice 'route replace default via 192.168.23.1'
    check "$state: networkd restores the addresses" configured
    check_traffic "carrier loss"
    netlab_stop connection
}

apply() { "$@" && configured; }
has_foreign_rule() { ip rule show priority 200 | grep -w 'lookup 100'; }
add_foreign_rule() {
    uplink '[Route]' Destination=192.168.14.0/24 Gateway=10.1.13.1 Table=100 '[RoutingPolicyRule]' Priority=200 Table=100
    networkctl reload && netlab_wait 10 has_foreign_rule && configured
}
remove_foreign_rule() { uplink && networkctl reload && netlab_wait 10 not has_foreign_rule && configured; }

run_scenarios() {
    check_traffic "at first"
    lose_carrier
    : > "$NETLAB_DIR/rules.log"
    check "$state: networkd restarts" apply systemctl restart systemd-networkd
    check "$state: it has deleted routing rules of the agent" netlab_wait 10 log_at_least rules '^Deleted.*proto 84' 1
    check_traffic restart
    check "$state: networkd reconfigures the links" apply networkctl reconfigure wan0 lan0.10 lan0.20
    check_traffic reconfiguration
    check "$state: networkd adds a routing rule of priority 200" add_foreign_rule
    check_traffic "with that rule"
    check "$state: networkd removes the rule" remove_foreign_rule
    check_traffic "without that rule"
}
registered() { shows 'Registration status *: Registered'; }
healthy() { gm-agent status | awk '{ print } /^State: *healthy/ { found = 1 } END { exit !found }'; }

cable
check "networkd configures the router" start_networkd
netlab_psk > /dev/null
ksd_conf aes256-sha256
echo 'cluster = { listen = "10.1.11.2"; };' >> "$NETLAB_DIR/ksd1.conf"
netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
check "the cluster is formed" netlab_wait 30 netlab_founds 1
netlab_gm_conf 2 10.1.11.2
start_gm 2
check "the package is installed" dpkg -i /suite/new.deb
check "the branch enrols" gm-agent enrol --start --server 10.1.11.2 --lan lan0.10 --lan lan0.20 --token "$(netlab_ksctl 1 enrol token G1 10.1.13.2)"
check "it gets xfrm" shows 'works (xfrm)'
for name in wan internet; do check "$name counts cleartext" observe $name 'ip daddr 192.168.0.0/16 ip protocol != 50'; done
check "site 2 counts the router's packets" observe h2 'ip saddr { 192.168.13.1, 192.168.23.1 } udp dport 514'
[ "$failed" = 0 ] || { journalctl -u systemd-networkd --no-pager; branch_end; exit; }
netlab_start rules gm1 ip monitor rule
start_syslog
state=registered run_scenarios

at wan 'route add blackhole 10.1.11.2'
check "the agent restarts without key servers" systemctl restart gm-agent
state=unregistered run_scenarios
check "it has not registered meanwhile" not registered
at wan 'route del blackhole 10.1.11.2'
check "it registers when the key server returns" netlab_wait 120 registered
state=registered check_traffic "after the outage"
netlab_wait 30 healthy
check "it is healthy" healthy
branch_end
