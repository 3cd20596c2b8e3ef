# shellcheck shell=bash
# upgrade.sh - two xfrm sites are upgraded from the previous release while their hosts and routers send over IPv4 and IPv6.
# Site 1 reaches the key server, and site 2 does not. tests/vm/services/upgrade.sh covers dpkg and systemd.
# A network that the previous release has set up is then upgraded as a whole, and must get anti-replay.
. /suite/sites.sh
# For "stream", sites 3 and 4 are routers 1 and 2 themselves. Their sockets are unbound.
flows=({1to2,2to1,3to2,4to1}v{4,6})

run_agent() { # PROGRAM SITE
    : > "$NETLAB_DIR/gm$2.log"
    netlab_start "gm$2" "gm$2" env STATE_DIRECTORY="$NETLAB_DIR" "$1" -c "$NETLAB_DIR/gm$2.conf"
}
agent() { netlab_in "gm$1" env STATE_DIRECTORY="$NETLAB_DIR" gm-agent -c "$NETLAB_DIR/gm$1.conf" "${@:2}"; } # SITE ARGUMENT...
registered() { log_at_least "gm$1" INSTALL_POLICIES_SUCCESS 1; }
uses_xfrm() { agent "$1" show crypto gdoi | grep 'works (xfrm)'; }
healthy() { agent "$1" status | awk '{ print } /^State: *healthy/ { found = 1 } END { exit !found }'; }

# These are the steps of the package's postinst and of the unit.
upgrade() { # SITE
    check "site $1: the new version accepts the configuration" agent "$1" -t
    netlab_stop "gm$1" USR2
    check "site $1: traffic flows for RestartSec without an agent" await_rounds 40
    run_agent gm-agent "$1"
    check "site $1: the new agent takes over the keys" netlab_wait 10 log_at_least "gm$1" 'taken over' 1
}

# The sender has real-time priority, so that it also runs between two system calls of an agent.
start_traffic() { # INTERVAL_MS
    : > "$NETLAB_DIR/stream.log"
    netlab_start stream wan chrt 1 stream "$1" "${flows[@]}"
    netlab_wait 5 test -s "$NETLAB_DIR/stream.log"
}
wan_packets() { netlab_in wan nft "${2:-reset}" counter inet observer "$1" | awk '$1 == "packets" { print $2 }'; } # COUNTER [list]
has_encrypted() { [ "$(wan_packets encrypted list)" -ge "$1" ]; }
await_rounds() { netlab_wait 60 has_encrypted $(($(wan_packets encrypted list) + $1 * ${#flows[@]})); } # PACKETS_PER_FLOW
lost_none() {
    awk -v flows=${#flows[@]} '/ lost 0 duplicated 0 / { intact++; next } { print } END { exit intact != flows }' "$NETLAB_DIR/stream.log"
}
check_traffic() { # PERIOD
    local sent
    netlab_stop stream
    sent=$(awk '{ sum += $3 } END { print sum }' "$NETLAB_DIR/stream.log")
    check "$1: none of $sent packets is lost" lost_none
    check "$1: they cross as ESP" [ "$(wan_packets encrypted)" -ge "$sent" ]
    check "$1: nothing crosses in cleartext" [ "$(wan_packets cleartext)" = 0 ]
}

netlab_up 2 1
dual_stack 1 2
netlab_psk > /dev/null
ksd_conf aes256-sha256
acl "$permit6"
netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
for i in 1 2; do
    ln -s q-gm$i /run/netns/q-h$((i + 2))
    at gm$i "route add fd00::/16 via 2001:db8:$i::1 src fd00:$i::1"
    # The guard has more rules on a router with NAT.
    check "site $i masquerades other traffic" netlab_in gm$i nft 'table ip nat {
        chain postrouting { type nat hook postrouting priority 100; oifname wan0 ip daddr != 192.168.0.0/16 masquerade; }
    }'
    netlab_gm_conf $i 10.1.11.2
    run_agent /suite/gm-agent-released $i
done
for i in 1 2; do
    check "site $i: the release registers" netlab_wait 60 registered $i
    check "site $i: it uses xfrm" netlab_wait 10 uses_xfrm $i
done
for address in "$(host 2)" fd00:2::10; do check "the release carries traffic to $address" netlab_wait 10 reach h1 "$address"; done
check "the WAN counts packets" netlab_in wan nft 'table inet observer {
    counter encrypted {}; counter cleartext {}
    chain prerouting {
        type filter hook prerouting priority 0
        meta l4proto 50 counter name encrypted accept
        ip daddr 192.168.0.0/16 counter name cleartext
        ip6 daddr fd00::/16 counter name cleartext
    }
}'

start_traffic 5
upgrade 1
check "site 1: it registers" netlab_wait 30 registered 1
check "site 1: it uses xfrm" netlab_wait 10 uses_xfrm 1
check_traffic "upgrade"

at wan 'route add blackhole 10.1.11.2'
start_traffic 5
upgrade 2
check "site 2: it uses the release's handover" log_at_least gm2 'GM_HANDOVER.*are in use' 1
check "site 2: it tries to register" netlab_wait 10 log_at_least gm2 GM_CM_ATTACH 1
check_traffic "upgrade without key servers"

start_traffic 5
upgrade 1
check "site 1: it uses the handover" log_at_least gm1 'GM_HANDOVER.*are in use' 1
check "site 1: it applies the policy" netlab_wait 10 log_at_least gm1 GM_CM_ATTACH 1
check_traffic "restart with a handover"

start_traffic 250
# Keys that were handed over expire after 30 seconds, unless the new agent has extended them.
check "traffic flows for 35 seconds" await_rounds 140
check "site 2: it has not registered" not registered 2
check_traffic "outage"

start_traffic 25
at wan 'route del blackhole 10.1.11.2'
for i in 1 2; do check "site $i: it registers when the key server returns" netlab_wait 120 registered $i; done
check "both sites switch to a new key" rolls 1
check_traffic "registration and rekey"
for i in 1 2; do check "site $i is healthy" healthy $i; done

has_anti_replay() { agent "$1" show crypto gdoi | awk '/Anti-Replay.*Time Based/ { on = 1 } /Anti-Replay.*Disabled/ { off = 1 } END { exit off || !on }'; }
status_says() { netlab_in ks1 ksctl status | grep "^G1 .*$1"; }
for name in ksd1 gm1 gm2; do netlab_stop $name; done
rm -rf "$NETLAB_DIR"/ks1.data/* "$NETLAB_DIR"/gm?.sock* "$NETLAB_DIR"/*.state
netlab_start ksd1 ks1 /suite/ksd-released -c "$NETLAB_DIR/ksd1.conf"
for i in 1 2; do
    at gm$i 'xfrm state flush; xfrm policy flush'
    run_agent /suite/gm-agent-released $i
done
for i in 1 2; do check "site $i: the release registers with the released server" netlab_wait 90 registered $i; done
for address in "$(host 2)" fd00:2::10; do check "it carries traffic to $address" netlab_wait 10 reach h1 "$address"; done
for counter in encrypted cleartext; do wan_packets $counter > /dev/null; done
start_traffic 250
netlab_stop ksd1
netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
check "the upgraded server waits for the agents" netlab_wait 90 status_says 'off: .* needs a newer agent'
for i in 1 2; do
    check "site $i has no anti-replay yet" not has_anti_replay $i
    upgrade $i
done
check "the server logs that anti-replay starts" netlab_wait 300 log_at_least ksd1 KS_ANTI_REPLAY_ON 1
check "status shows its window" netlab_wait 5 status_says ' 30 s$'
elapse 60000
for i in 1 2; do check "site $i has only keys with anti-replay" netlab_wait 60 has_anti_replay $i; done
check_traffic "upgrade of the network"
suite_end
