# shellcheck shell=bash
# interface_setups.sh - the dimensions of router_setups.sh in which an interface's role cannot be read from its name or address.
#
#   unlisted=lan1            The configuration omits the second LAN.
#   shared=bare|routed       It omits an uplink to a shared Ethernet WAN, whose network is inside the ACL. That has no routes yet, or only specific ones.
#   addressing=unnumbered    The uplinks have only IPv6 link-local addresses, and the router's WAN addresses are on its loopback interface.
#   names=swapped            The configuration lists the first uplink as a LAN and the first LAN as an uplink, as after the kernel has swapped their names.

draw_interface_dimensions() {
    dimension=120 draw unlisted none none none lan1
    dimension=121 draw shared none none none none bare routed
    # A failover needs a second WAN address, and leaves the first uplink down.
    ! is routing failover || return 0
    # On an interface without an IPv4 address, the kernel's loose reverse path filter is strict.
    is reverse-path loose || dimension=122 draw addressing none none unnumbered
    # A swap shows in the site address that enrolment writes, once the interfaces exist (docs/design/egress-guard.md).
    is close early || is event lan-address || is acl foreign || dimension=123 draw names none none swapped
    is names none || pinned+=' transit=none site-address=enrolled'
}

# Unnumbered uplinks.

uplink_address() { # DEVICE UPLINK
    if is addressing none; then wan_address "$1" "$net" "$2" 2; else printf '%s\n' "link set $1 up" "address add fe80::2/64 dev $1 nodad"; fi
}
unnumbered_core_commands() {
    printf 'address add fe80::1/64 dev %s nodad\n' up0 up1
    printf 'route add %s via inet6 fe80::2 dev up0\n' "$net.1.2" fd99:1::2
}
via() { # FAMILY UPLINK: prints the router's next hop.
    local gateways=([4]="$net.$2.1" [6]="fd99:$2::1")
    is addressing none || gateways=([4]='inet6 fe80::1' [6]=fe80::1)
    echo "via ${gateways[$1]} dev wan$(($2 - 1))"
}
# Without this hint, the kernel could choose any of the router's addresses.
route_source() { # FAMILY
    local sources=([4]="$net.1.2" [6]=fd99:1::2)
    is addressing none || echo "src ${sources[$1]}"
}

# Unlisted interfaces. The shared WAN is LAN number 78, and number 79 is behind it.

shared_wan_commands() {
    veth shared0 core up3
    join_vrf shared0
    lan_address shared0 78 2
    is shared bare || printf "route add %s dev shared0 table $table\n" '192.168.79.0/24 via 192.168.78.10' 'fd00:79::/64 via fd00:78::10'
}
shared_core_commands() {
    lan_address up3 78 10
    printf 'route add %s metric 2000\n' '192.168.0.0/22 via 192.168.78.2' 'fd00::/30 via fd00:78::2'
}
plan_shared_flows() {
    local neighbour=${lan}78${dot}10 beyond=${lan}79${dot}1
    flow shared-out h0 "${h0}10" 0 core "$neighbour" 0 unlisted=shared0
    flow shared-own-out router "${lan}78${dot}2" 0 core "$neighbour" 0 unlisted=shared0
    flow shared-in core "$neighbour" 0 h0 "${h0}10" 0 device=up3
    flow shared-own-in core "$neighbour" 0 router "${lan}78${dot}2" 0 device=up3
    is shared routed || return 0
    flow shared-beyond-out h0 "${h0}10" 0 core "$beyond" 0
    flow shared-beyond-in core "$beyond" 0 h0 "${h0}10" 0 device=up3
}

# An unlisted interface without routes must be named if the ACL protects its network, even while no flow fails there.
has_blocked_interface() {
    ! is acl foreign || return
    is shared bare || { is switch netfilter && is acl any; } ||
        { is wan1 unlisted && is routing single && is addressing none && { is links covered || is acl any; }; }
}

# An interface on which protected flows fail closed must be named with the command that lists it.
names_unlisted_interfaces() {
    local said name
    local -A roles=([lan1]=lan [shared0]='(lan|wan)')
    for name in "${!roles[@]}"; do
        [ -n "${closed_by[$name]:-}" ] || continue
        said=$(agent -t 2>&1)
        [[ $said =~ interface\ ${roles[$name]}\ $name ]] || complain "gm-agent -t does not print the command that lists $name: $said" || return
    done
}

# Every flow is sent, but only a leak is a fault.
leaks_nothing() { ask judge killed 0 > /dev/null; ask leaks; }
judge_stopped() {
    local stage='after the agent has stopped'
    ! { is unlisted none && is shared none && is wan1 listed && is names none && is hub none; } && is evidence none || return 0
    stop_now router TERM
    leaks_nothing && stage='after close' && { agent close || complain 'close failed'; } && leaks_nothing
}

# Swapped names. No flow is required to work.

reports_swap() { said=$(agent status json 2>&1); read_verdict "$said"; [[ $state == failed && $said == *wan0* ]]; }
judge_swapped() {
    local said state cause reason result=0
    leaks_nothing || { result=1; leaks_after_repair; }
    said=$(agent -t 2>&1)
    [[ $said == *swapped* && $said != *'is fine'* ]] || complain "gm-agent -t does not report the swapped names: $said" || return
    is state 'boot|reboot|killed' || netlab_wait $health_deadline_s reports_swap || complain "the status does not report the swapped names: $said" || return
    ask leaks && return $result
}
