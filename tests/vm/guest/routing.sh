# shellcheck shell=bash
# Sites that learn all their routes from the provider keep their sessions through a rollout, a line flap and a reboot.
# The ACL covers the links. Site 1 runs BGP and site 2 OSPF, both with BFD and in both families.
# At the end, the sites peer over a shared Ethernet without exempt_routing, and one agent is restarted.
# shellcheck source=tests/vm/guest/sites.sh
. /suite/sites.sh
flows=({1to2,2to1}v{4,6})
hold_s=6
bgp="hold time $hold_s; connect delay time 1; connect retry time 2; error wait time 1, 1; graceful restart off;"
ospf="type broadcast; hello 1; wait 2; retransmit 2; dead $hold_s; bfd yes;"

ks() { netlab_in ks1 ksctl "$@"; }
agent() { netlab_in "gm$1" gm-agent -c "$NETLAB_DIR/gm$1.conf" "${@:2}"; } # SITE ARGUMENT...
prints() { local output; output=$("${@:2}" 2>&1); echo "$output"; [[ $output =~ $1 ]]; } # REGEX COMMAND...
start_bird() { # NAME NAMESPACE ROUTER_ID CONFIGURATION
    echo "router id $3; log stderr all; debug protocols { states }; protocol device {} $4" > "$NETLAB_DIR/$1.bird"
    netlab_start "$1" "$2" bird -f -c "$NETLAB_DIR/$1.bird" -s "$NETLAB_DIR/$1.ctl"
}
learns='protocol kernel { ipv4 { export where source != RTS_DEVICE; }; } protocol kernel { ipv6 { export where source != RTS_DEVICE; }; }
    protocol bfd { debug { states, events }; interface "*" { interval 1 s; multiplier 4; }; }'
peering() { # OWN_AS NEIGHBOUR_AS IPV4_NEIGHBOUR IPV6_NEIGHBOUR
    echo "protocol bgp { local as $1; neighbor $3 as $2; $bgp bfd yes; ipv4 { import all; export all; }; }
        protocol bgp { local as $1; neighbor $4 as $2; $bgp bfd yes; ipv6 { import all; export all; }; }"
}
adjacency() { # INTERFACE
    echo "protocol ospf v2 { debug { states, events }; ipv4 { export all; }; area 0 { interface \"$1\" { $ospf }; }; }
        protocol ospf v3 { debug { states, events }; ipv6 { export all; }; area 0 { interface \"$1\" { $ospf }; }; }"
}
start_site() { # SITE
    local sessions
    if [ "$1" = 1 ]; then sessions=$(peering 65001 65000 10.1.13.1 2001:db8:1::1); else sessions=$(adjacency wan0); fi
    start_bird "bird$1" "gm$1" "10.1.$((12 + $1)).2" "$learns protocol direct { ipv4; ipv6; interface \"lan0\"; } $sessions"
}

# The provider's log shows each session that ends. It has four routing sessions, and a BFD session for each.
sessions_lost() { log_count provider 'bgp[0-9]+: State changed to (stop|flush|down)|from Full to|from Up to'; }
bfd_is_up() { awk '/Session to/ { up[$7] = $NF == "Up" } END { for (peer in up) n += up[peer]; exit n < 4 }' "$NETLAB_DIR/provider.log"; }
hosts_connect() { reach h1 "$(host 2)" && reach h1 fd00:2::10; }
all_work() { bfd_is_up && hosts_connect; }

wan_packets() { netlab_in wan nft list counter inet observer "$1" | awk '$1 == "packets" { print $2 }'; }
has_counted() { [ "$(wan_packets "$1")" -ge "$2" ]; }
reset_counters() { netlab_in wan nft reset counters > /dev/null; }
outlasts_hold_time() { netlab_wait 60 has_counted bfd $(($(wan_packets bfd) + 4 * (hold_s + 2))); }
registered() { log_at_least "gm$1" INSTALL_POLICIES_SUCCESS 1; }
restart_agent() { # SITE
    netlab_stop "gm$1" USR2
    : > "$NETLAB_DIR/gm$1.log"
    netlab_start "gm$1" "gm$1" gm-agent -c "$NETLAB_DIR/gm$1.conf"
    netlab_wait 60 registered "$1"
}
steps_to() { netlab_wait 90 ks policy mode "$1" && netlab_wait 60 prints "$2" agent 1 status && outlasts_hold_time; } # MODE STATUS

# The host forges the router's IPv6 address, and is masqueraded to its IPv4 address from outside the ACL.
host_imitates_router() {
    local address port
    for address in 10.1.13.1 2001:db8:1::1; do
        for port in 3784 3785 4784; do netlab_in h1 bash -c "echo > /dev/udp/$address/$port"; done
        netlab_in h1 timeout 0.5 bash -c ": > /dev/tcp/$address/179"
    done 2> /dev/null
    return 0
}
echo_returns() {
    reset_counters
    netlab_in wan bash -c 'echo > /dev/udp/192.168.13.10/3785' && netlab_wait 2 has_counted echo 1
}

add_addresses() { at "gm$1" "addr add 10.1.$((12 + $1)).2/24 dev wan0; addr add 2001:db8:$1::2/64 dev wan0 nodad"; }
flap() { # SITE: the addresses go with the carrier, as they do with systemd-networkd.
    at wan "link set gm$1 down"
    at "gm$1" 'addr flush dev wan0 scope global'
    netlab_wait 20 output_lacks BGP agent "$1" show crypto gdoi gm acl exempt && netlab_wait 20 not bfd_is_up || return
    add_addresses "$1" # BIRD's BFD cannot bind to an address that appears after the carrier.
    at wan "link set gm$1 up"
}
reboot_site() { # SITE: the branch is closed before it has addresses, and it needs its routes to register.
    netlab_stop "bird$1"
    netlab_stop "gm$1" KILL 2> /dev/null
    agent "$1" open && forget_keys "gm$1" && at "gm$1" 'addr flush dev wan0 scope global' && agent "$1" close || return
    add_addresses "$1"
    netlab_wait 20 not bfd_is_up && start_site "$1" && restart_agent "$1"
}

netlab_up 2 1
dual_stack 1 2
netlab_psk > /dev/null
NETLAB_GROUP='mode = "receive-only";' ksd_conf aes256-sha256
acl "$permit6, { src = \"10.0.0.0/8\"; dst = \"10.0.0.0/8\"; }, { src = \"2001:db8::/32\"; dst = \"2001:db8::/32\"; }"
for i in 1 2; do
    netlab_gm_conf $i 10.1.11.2
    echo "state_file = \"$NETLAB_DIR/gm$i.state\";" >> "$NETLAB_DIR/gm$i.conf"
    at "gm$i" 'route del 0.0.0.0/0; route del ::/0'
    at wan "route del 192.168.$((12 + i)).0/24; route del fd00:$i::/64"
    start_site $i
done
start_bird provider wan 10.1.11.1 "$learns protocol direct { ipv4; interface \"ks1\"; }
    $(peering 65000 65001 10.1.13.2 2001:db8:1::2) $(adjacency gm2)"
at h1 "addr add 172.16.0.10/24 dev eth0; route add 10.1.13.1 via 192.168.13.1 src 172.16.0.10"
at gm1 'route add 172.16.0.0/24 dev lan0'
netlab_in h1 nft 'table ip6 forger { chain out { type filter hook postrouting priority 0; ip6 daddr 2001:db8:1::1 ip6 saddr set 2001:db8:1::2; }; }'
netlab_in gm1 nft 'table ip nat { chain out { type nat hook postrouting priority 100; ip saddr 172.16.0.0/24 masquerade; }; }'
# Only the hosts' packets arrive with a TTL of 63. The output chain turns a datagram into a BFD echo packet.
check "the provider counts packets" netlab_in wan nft 'table inet observer {
    counter cleartext {}; counter bfd {}; counter echo {}
    chain in {
        type filter hook prerouting priority 0
        meta l4proto 50 accept
        ip saddr 10.1.13.1 udp dport 3785 counter name echo drop
        ip ttl 63 counter name cleartext
        ip6 hoplimit 63 counter name cleartext
        udp dport 3784 counter name bfd
    }
    chain out { type filter hook postrouting priority 0; udp dport 3785 ip daddr set 10.1.13.1; }
}'
check "without agents, all BFD sessions come up" netlab_wait 60 bfd_is_up
check "without agents, the hosts reach each other" netlab_wait 30 hosts_connect
check "without agents, a BFD echo packet returns" echo_returns
host_imitates_router
check "without agents, the host's imitations reach the provider" netlab_wait 5 has_counted cleartext 8

start_all 1 2
netlab_start stream wan stream 200 "${flows[@]}"
check "with direct sessions only, gm-agent -t finds no routing session" output_lacks 'ACL covers' agent 1 -t
multihop() { echo "protocol bgp { local $1 port $3 as $4; neighbor $2 as $5; multihop; strict bind; $bgp ipv4 { import none; export none; }; }"; }
start_bird reflector ks1 10.1.11.2 "$(multihop 10.1.11.2 10.1.13.2 179 65009 65001)"
start_bird multihop gm1 10.1.13.2 "$(multihop 10.1.13.2 10.1.11.2 1179 65001 65009)"
check "a multihop session is a finding" netlab_wait 30 prints 'ACL covers BGP with 10.1.11.2.*deny entries' agent 1 -t
check "status names it" netlab_wait 90 prints 'next step: exempt .*10.1.13.2 .*BGP with 10.1.11.2' ks status
check "the next step is refused" prints 'BGP with 10.1.11.2.*--yes' ks policy mode passive
netlab_stop multihop
check "without that session, the group goes to passive mode" steps_to passive passive
reset_counters
check "the group goes to encrypt mode" steps_to encrypt 'State: *healthy'
netlab_stop stream
check "the rollout loses no packet" [ "$(log_count stream ' lost 0 duplicated 0 ')" = ${#flows[@]} ]
check "the rollout drops no session" [ "$(sessions_lost)" = 0 ]
check "status is healthy, and has no note on routing" output_lacks 'Status: (?!healthy)|routing' ks status
check "a BFD echo packet still returns" echo_returns
reset_counters
host_imitates_router
check "nothing that the host imitates crosses in cleartext" [ "$(wan_packets cleartext)" = 0 ]

netlab_start stream wan stream 200 "${flows[@]}"
for i in 1 2; do
    check "site $i: its line flaps" flap $i
    check "site $i: its sessions return" netlab_wait 60 all_work
    check "site $i: it reboots and registers" reboot_site $i
    check "site $i: its sessions return after the reboot" netlab_wait 60 all_work
    [ "$failed" = 0 ] || { suite_end; exit; }
done
netlab_stop stream
check "no host's cleartext crosses an uplink" [ "$(wan_packets cleartext)" = 0 ]

start_bird multihop gm1 10.1.13.2 "$(multihop 10.1.13.2 10.1.11.2 1179 65001 65009)"
check "a session that encryption has cut is a finding" netlab_wait 60 prints 'BGP with 10.1.11.2, and that neighbour does not answer' agent 1 -t
edit_agents "s|^datapath = {|& $(grep 'deny = ' /suite/dynamic-routing.md)|" 1
check "the agent restarts with the manual's deny entries" restart_agent 1
check "they restore the session" netlab_wait 90 log_at_least reflector 'bgp1: State changed to up' 2
for name in multihop reflector bird1 bird2 provider; do netlab_stop $name; done

# These branches encrypt their routing sessions. Static routes lead to the key server.
at gm1 'link add wan1 up type veth peer name wan1 netns q-gm2; addr add 10.2.0.1/24 dev wan1'
at gm2 'addr add 10.2.0.2/24 dev wan1; link set wan1 up'
edit_agents 's/ exempt_routing = true;//; s/^datapath = {/& exempt_routing = false;/; s/wan = "wan0"/wan = [ "wan0", "wan1" ]/' 1 2
for i in 1 2; do
    at "gm$i" "route replace default via 10.1.$((12 + i)).1"
    netlab_stop "gm$i" USR2
    agent $i open &> /dev/null
    forget_keys "gm$i"
    check "site $i: the agent registers without exempt_routing" restart_agent $i
    start_bird "peer$i" "gm$i" "10.2.0.$i" "protocol bgp { local as 6500$i; neighbor 10.2.0.$((3 - i)) as 6500$((3 - i)); $bgp ipv4 { import none; export none; }; }"
done
check "the two branches peer" netlab_wait 30 log_at_least peer2 'bgp1: State changed to up' 1
netlab_in gm2 nft 'table ip peering { counter keepalives {}; chain in { type filter hook input priority 0; meta ipsec exists meta l4proto 6 counter name keepalives; }; }'
has_received() { netlab_in gm2 nft list counter ip peering keepalives | awk -v least="$1" '$1 == "packets" { exit $2 < least }'; }
check "the agent of site 1 restarts" restart_agent 1
netlab_in gm2 nft reset counters > /dev/null
check "the session stays encrypted beyond its hold time" netlab_wait 60 has_received $((2 * hold_s))
check "it was never dropped" not grep 'bgp1: State changed to \(stop\|flush\|down\)' "$NETLAB_DIR"/peer[12].log
check "a BGP session that works encrypted is no finding" output_lacks 'ACL covers' agent 1 -t
start_bird bird1 gm1 10.1.13.2 "protocol ospf v2 { ipv4; area 0 { interface \"wan0\" {}; }; }"
check "covered OSPF is a finding" netlab_wait 20 prints 'ACL covers OSPF on 10.1.13.2.*exempt_routing' agent 1 -t
restart_agent 1 # A running agent would take two minutes to notice.
check "status notes it" netlab_wait 30 prints 'branch 10.1.13.2 .*OSPF on 10.1.13.2' ks status
suite_end
