#!/usr/bin/env bash
# The network of tests/lib/reference_network.sh is enrolled, encrypted under traffic, and taken through STEPS.
# SEED selects the order of the cold start. Cleartext, outages between the sites and missing keys at the branches are watched throughout.
# For QUORATE_PROTOCOL, see tests/lib/protocol.sh. In a mixed group, the site that is revoked uses G-IKEv2 if SEED is odd.
set -u
[ -n "${REFNET_INSIDE:-}" ] || REFNET_INSIDE=1 exec unshare -m bash "$0"
mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns || exit 1
E2E=qrn
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/reference_network.sh"
NETLAB_BIN=${REFNET_BIN:-$root/build/check/bin} # Optimized, as users run it.
NETLAB_PATIENCE=${REFNET_PATIENCE:-3}
RANDOM=${SEED:-1}

probes=()
add_probes() { probes+=("$1-$2-v4,$NETLAB-h$1,-,-,192.168.$2.10,7000,1450" "$1-$2-v6,$NETLAB-h$1,-,-,fd00:$2::10,7000,1400"); }
sites_communicate() { "$FLOWS" until $((${1:-15} * NETLAB_PATIENCE * 1000)) "${probes[@]}"; }
start_traffic() { netlab_start traffic wan "$FLOWS" outages 3000 "${probes[@]/%,14?0/,100}"; }
# expect_outage LOG [PATTERN]: the manual states an outage for what has just happened, so its lines are set aside.
expect_outage() { grep -E -- "${2:-.}" "$1.log" >> expected; }
# The watcher probes less often than sites_communicate. It restarts, so that it cannot report an outage that has already ended.
expect_site_outages() { stop_now traffic TERM; expect_outage traffic; start_traffic; }
no_outage() { ! { cat traffic.log; grep -v '"broken_pairs":0,' branches.log; } | grep -vxF -m 5 -f expected; }
branches_say() { tail -n 1 branches.log | json_test "$1"; }
branches_have_keys() { netlab_wait "$((60 + REFNET_BRANCHES / 100))" branches_say '.broken_pairs == 0' && expect_outage branches; }
note_key() { netlab_wait 120 branches_say '.spi != 0' && key=$(branches_say .spi); }
key_changes() { netlab_wait "$1" branches_say ".spi != 0 and .spi != $key"; }
rekey() {
    local operation
    note_key && operation=$(ks json rekey G1 | json_test .operation) &&
        netlab_wait 120 api_says 1 "/v1/operations/$operation" '.state == "done"' && key_changes 60
}
api_says() { netlab_api "$1" "$2" | json_test "$3"; }
health_is() { api_says 1 /v1/health "$1"; }
becomes() { netlab_wait "$1" health_is "$2" || { ks status; return 1; }; }
# The slow disk and the shop's clock are real problems, and the only ones.
# The simulated branches have no data path, so they are inactive.
healthy() { becomes "$1" "(.groups[0].members | .healthy + .inactive) == $2 - 1 and ([.problems[].cause] | sort) == [\"clock\", \"slow-disk\"]"; }
count_with_mode() {
    local cursor='' page count=0
    while page=$(netlab_api 1 "/v1/groups/G1/members?limit=1000${cursor:+&cursor=$cursor}"); do
        count=$((count + $(jq --arg mode "$1" '[.members[] | select(.datapath.mode == $mode)] | length' <<< "$page")))
        cursor=$(jq -r '.next // ""' <<< "$page")
        [ -n "$cursor" ] || break
    done
    echo $count
}
all_in_mode() { [ "$(count_with_mode "$1")" = "$members" ]; }
# A rollout is shown, but is not a problem.
all_have() {
    netlab_wait 60 all_in_mode "$1" &&
        becomes 60 '.branches.healthy == 0 and any(.inactive[]; .cause == "rollout") and all(.problems[]; .cause != "cleartext" and .cause != "passive")'
}
edit_policy() { sed -i "$1" policy.conf && ks policy apply policy.conf "${@:2}" > /dev/null; }
gets_lease() {
    netlab_start shop-relay shop dhcrelay -d -4 --no-pid -id lan0 -iu wan0 192.168.1.10
    netlab_in h5 busybox udhcpc -f -q -n -t 30 -T 1 -i br0 -s /bin/true 2> /dev/null && netlab_stop shop-relay
}
nothing_leaked() { "$FLOWS" for 1 "end,$NETLAB-wan,-,-,10.0.1.1,7000,100" > /dev/null; netlab_wait 5 grep -q end wire.log && ! grep -v -m 5 end wire.log; }

members=$((${#routers[@]} + REFNET_BRANCHES))
for pair in 1-2 2-3 3-4 4-1 5-1 6-1 5-6; do add_probes "${pair%-*}" "${pair#*-}"; done
require "the network is built" refnet_build
require "it carries cleartext" sites_communicate
start_traffic
for name in ks{1..3}; do refnet_start "$name"; done
require "the cluster forms" netlab_wait 60 netlab_voters 1 3
require "the policy is applied" netlab_wait 20 edit_policy ''
for name in "${routers[@]}"; do require "$name enrols" refnet_enrol "$name"; done
require "the other branches are added" refnet_add_branches
for name in "${routers[@]}"; do
    refnet_start "$name"
    require "$name registers" netlab_wait 40 grep -q GM_SERVER_LIST "$name.log"
    ! router_uses_gikev2 "$name" || require "$name uses G-IKEv2" grep -q IKEV2_SA_UP "$name.log"
done
refnet_start branches
require "the other branches register" branches_have_keys
check "health shows the rollout" all_have receive-only
check "the sites communicate in receive-only mode" sites_communicate
expect_site_outages # An agent is closed from its start until it has registered.
check "the sites' probes arrive" netlab_wait 90 ks policy mode passive --dry-run
require "the group becomes passive" edit_policy s/receive-only/passive/
check "every member follows" all_have passive
netlab_start wire wan "$FLOWS" watch
require "encryption becomes mandatory" edit_policy s/passive/encrypt/
check "health matches the network" healthy 150 "$members"
check "the sites communicate" sites_communicate
check "a shop's host gets a lease from the data centre" gets_lease
check "turning encryption on caused no outage" no_outage

# This step also restores the default key lifetime, so it runs first.
step_rekey() {
    local seq registrations
    registrations=$(branches_say .registrations)
    check "a manual rekey completes" rekey
    seq=$(api_says 1 /v1/groups/G1/rekeys '.rekeys[0].seq')
    check "the key lifetime is the default from now on" edit_policy 's/ tek = {[^}]*};//'
    check "a scheduled rekey follows" netlab_wait "$REFNET_TEK_S" grep -q "GM_RECV_REKEY.*# $((seq + 1))$" campus.log
    note_key
    check "and replaces the key" key_changes 200
    check "fewer than 1% of the branches had to register for these keys" branches_say ".registrations < $registrations + $REFNET_BRANCHES / 100"
}

step_change() {
    refnet_add_lan
    add_probes 52 1
    check "a LAN that is added while running is carried" sites_communicate
    netlab_stop dc1-vrrp
    netlab_stop dc1-bgp
    netlab_in wan ip route replace fd00:1::/64 via fd99:11::2
    check "the other router of the VRRP pair takes over" sites_communicate
    start_router_services dc1
    netlab_in wan ip route replace fd00:1::/64 via fd99:1::2 # Path MTU discovery requires symmetric routing.
    netlab_in wan ip link set up5 down
    route_site 5 15
    check "the shop falls back to its unlisted uplink" sites_communicate
    wan_address up5 10.0 5 1 | ip_batch wan -force 2> /dev/null
    route_site 5 5
    check "and returns" sites_communicate
    expect_outage traffic '^[15]-|-1-' # VRRP and routing take seconds to converge.
}

step_power() {
    # Power fails for three key lifetimes. "gm-agent open" leaves a router's kernel as empty as a reboot does.
    check "a rekey is under way" ks rekey G1
    stop_now traffic TERM
    for name in ks{1..3} dns h{1..6} branches; do stop_now "$name" KILL; done
    for name in "${routers[@]}"; do netlab_in "$name" nft 'add table inet off; add chain inet off out { type filter hook postrouting priority 0; policy drop; }'; done
    for name in "${routers[@]}" dc1{,b}-{vrrp,bgp} shop-dhcp; do netlab_stop "$name"; done
    for name in ks{1..3}; do rm -f "/dev/shm/quorate-$(cat "$name.data/node.id").mark"; done
    set_clock world 10800
    mv branches.log branches-before.log
    for name in "${routers[@]}"; do
        check "$name loses its kernel state" member "$name" open
        check "$name boots closed" member "$name" close
        netlab_in "$name" nft delete table inet off
    done
    for name in h{1..6}; do netlab_in "$name" ip route flush cache; netlab_in "$name" ip -6 route flush cache; netlab_start "$name" "$name" "$FLOWS" echo; done
    start_traffic
    order=("${routers[@]}" ks{1..3} dns branches)
    for ((left = ${#order[@]}; left > 0; left--)); do
        at=$((RANDOM % left)) name=${order[at]} order[at]=${order[left - 1]}
        case $name in dns) start_dns ;; *) start_router_services "$name"; refnet_start "$name" ;; esac
    done
    check "the sites communicate after a cold start" sites_communicate 90
    check "the cluster has recovered its quorum" becomes 30 '.servers | del(.list) == {count: 3, reachable: 3, quorum: true, failures_tolerated: 1, host_failure_tolerated: true}'
    check "and its calendar" becomes 30 '(.now[:19] + "Z" | fromdate) > now + 10000'
    check "health reports the branches as healthy" healthy 150 "$members"
    check "only once they have keys" netlab_wait 1 branches_say '.broken_pairs == 0'
    expect_outage branches
    expect_site_outages
    check "DHCP works again" gets_lease
}

# The echo server prints datagrams labelled "forged", which shows delivery without a return path.
remote_decrypts() { "$FLOWS" for 4000 "forged-$1,$NETLAB-h1,-,-,192.168.6.10,7000,100" > /dev/null; grep -q "forged-$1" h6.log; }
remote_is_excluded() { ! remote_decrypts "$SRANDOM"; }
step_revoke() {
    local registrations all=("${probes[@]}") deadline=$((120 + REFNET_BRANCHES / 100)) # docs/security/model.md
    note_key
    check "the ACL is edited" edit_policy 's|policy = (|& { action = "deny"; src = "0.0.0.0/0"; protocol = "tcp"; dst_port = 49; },|' --yes
    check "the branches change to the new ACL's key" key_changes 120
    check "the remote site decrypts" remote_decrypts before
    registrations=$(branches_say .registrations)
    check "it is revoked" ks branch remove "${identity[remote]}"
    NETLAB_PATIENCE=1 check "it decrypts nothing within $deadline s" netlab_wait "$deadline" remote_is_excluded
    mapfile -t probes < <(printf '%s\n' "${all[@]}" | grep -Ev '^(6-|5-6-)')
    check "the other sites communicate" sites_communicate
    check "the remote site is still excluded" remote_is_excluded
    [ "$QUORATE_PROTOCOL" != gikev2 ] || check "no branch had to register again" branches_say ".registrations == $registrations"
    probes=("${all[@]}")
    check "it is added again" refnet_enrol remote
    check "and rejoins without a restart" sites_communicate 120
    expect_outage traffic '^6-|^5-6-'
}

find_primary() { for primary in 1 2 3; do api_says "$primary" /readyz .primary && return; done; }
destroy_server() { stop_now "ks$1" KILL; rm -r "/dev/shm/quorate-$(< "ks$1.data/node.id").mark" "ks$1.data" "ks$1.key"; }
request_join() { netlab_ksctl "$1" cluster join "ks$2.test" "$(netlab_ksctl "$2" cluster token)"; }
# G-IKEv2 members re-register after a recovery and learn a list of one server. Raft then pauses after each join, until the
# routers at both ends exempt the new server (docs/network/cold-start.md).
retry_join() { [ "$QUORATE_PROTOCOL" != gdoi ] && netlab_wait 60 request_join "$@"; }
join_server() { # N VIA
    refnet_start "ks$1"
    netlab_wait 30 netlab_api "$1" /livez && { request_join "$@" || retry_join "$@"; } &&
        netlab_wait 60 netlab_api "$1" /readyz
}
step_replace() {
    local lost node primary
    require "there is a primary" netlab_wait 30 find_primary
    lost=$primary node=$(< "ks$primary.data/node.id")
    destroy_server "$lost"
    require "another server succeeds ks$lost" netlab_wait 30 find_primary
    check "the sites communicate without it" sites_communicate
    require "it is removed" netlab_ksctl "$primary" cluster remove "$node"
    require "its replacement joins" join_server "$lost" "$primary"
    require "and votes" netlab_wait 60 netlab_voters 1 3
}

step_restart() {
    for name in "${routers[@]}"; do
        netlab_stop "$name" USR2
        refnet_start "$name"
        check "the sites communicate after $name restarts" sites_communicate 40
    done
    expect_site_outages # The user backend forwards nothing while its agent restarts.
    for n in 1 2 3; do
        netlab_stop ks$n
        refnet_start ks$n
        check "ks$n restarts" netlab_wait 60 netlab_api $n /readyz
    done
}

# After five failed rounds, the back-off can exceed a new key's activation delay.
branches_back_off() { netlab_wait 120 branches_say '.failed_rounds >= 5' && note_key; }
step_recover() {
    destroy_server 1
    destroy_server 2
    check "the sites communicate without a quorum" sites_communicate
    netlab_stop ks3
    [ "$QUORATE_PROTOCOL" = gdoi ] || check "the G-IKEv2 members back off" branches_back_off
    require "ks3 is recovered" netlab_in ks3 env WALL_OFFSET="$PWD/world.offset" LD_PRELOAD="$PWD/wall_offset.so" \
        "$NETLAB_BIN/ksd" -c "$PWD/ks3.conf" --recover --yes
    refnet_start ks3
    require "it is ready" netlab_wait 60 netlab_api 3 /readyz
    check "the sites communicate after the recovery" sites_communicate 90
    # The IKE SAs are gone, so G-IKEv2 members must find the only server before its new key is activated.
    [ "$QUORATE_PROTOCOL" = gdoi ] || check "the branches change to the recovered server's key" key_changes 60
    for n in 1 2; do require "a new ks$n joins" join_server $n 3; done
    require "there are three voters" netlab_wait 60 netlab_voters 1 3
}

for step in ${STEPS:-rekey change revoke replace restart power recover}; do
    "step_$step"
    check "$step: health matches the network" healthy 150 "$members"
    check "$step: the sites communicate" sites_communicate
    check "$step: no other outage has occurred" no_outage
    check "$step: nothing has left in cleartext" nothing_leaked
done
finish
