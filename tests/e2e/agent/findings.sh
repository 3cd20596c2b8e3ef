#!/usr/bin/env bash
# A running branch gets masqueraded guests, an unlisted LAN and a firewall that blocks it. It must name each of them.
set -u
E2E=qfi
. "$(dirname "$0")/../../lib/e2e.sh"

gm1() { netlab_in gm1 "$@"; }
agent() { gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" "$@"; }
prints() { "${@:2}" 2>&1 | tee "$NETLAB_DIR/printed" | grep -e "$1" || { cat "$NETLAB_DIR/printed"; false; }; } # PATTERN COMMAND...
reaches_site_2() { netlab_in "$1" ping -q -c 2 -i 0.1 -W 1 192.168.14.10; }
is_cut_off() { ! reaches_site_2 "$1"; }
is_logged_once() { [ "$(e2e_log_count gm1 "GM_ROUTER.*$1")" = 1 ]; }
add_host() { # NAME INTERFACE NETWORK: the host is NETWORK.2.
    netlab_namespace "$1"
    gm1 ip link add "$2" up type veth peer name eth0 netns "$(netlab_ns "$1")"
    netlab_in "$1" sh -c "ip address add $3.2/24 dev eth0 && ip link set eth0 up && ip route add default via $3.1"
}

netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1
netlab_gm_conf 1 10.1.11.2
netlab_gm_conf 2 10.1.11.2
e2e_start_ksd
require "the key server is ready" e2e_ready
netlab_start_gm 1
netlab_start_gm 2
require "the sites reach each other" netlab_wait 15 reaches_site_2 h1
check "-t calls the router fine" prints 'is fine' agent -t

add_host guest vnet0 192.168.122
gm1 sh -c 'ip link add virbr0 up type bridge && ip link set vnet0 master virbr0 && ip address add 192.168.122.1/24 dev virbr0'
gm1 nft 'table ip nat { chain out { type nat hook postrouting priority 100; ip saddr 192.168.122.0/24 ip daddr != 192.168.122.0/24 masquerade; }; }'
check "a masqueraded guest is cut off" is_cut_off guest
check "-t names its bridge" prints 'guests on virbr0' agent -t
check "and does not call the router fine" output_lacks fine cat "$NETLAB_DIR/printed"
check "the suggested rule is valid" gm1 sh -exc "$(grep -o 'nft .*' "$NETLAB_DIR/printed" || echo false)"
check "with it, the guest reaches site 2" netlab_wait 5 reaches_site_2 guest
check "and the finding ends" prints 'is fine' agent -t

add_host late lan1 192.168.20
gm1 ip address add 192.168.20.1/24 dev lan1
check "the status prints the command for a new LAN" netlab_wait 5 prints 'interface lan lan1' agent status
check "so does the key server" netlab_wait 30 prints 'on lan1: .*gm-agent interface lan' netlab_ksctl 1 status
gm1 ip link delete lan1
check "it was logged once" is_logged_once 'blocked on lan1'

gm1 nft 'table inet site { chain forward { type filter hook forward priority 0; policy drop; }; }'
netlab_stop gm1
netlab_start_gm 1
check "a firewall that stops the traffic is logged" netlab_wait 45 is_logged_once 'firewall drops protected traffic from lan0'
e2e_end
