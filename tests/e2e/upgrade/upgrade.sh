#!/usr/bin/env bash
# A rolling upgrade of three key servers from the previous release, or from the programs in QUORATE_OLD, loses no packet between an old
# and a new member. A second old and new member use G-IKEv2 with multicast rekeys and AES-GCM.
# While builds are mixed, each one changes the policy, rolls back the other's revisions, checks paths, and adds and removes members and
# servers, and a server can be downgraded. If this build has a higher cluster level, the level rises with the last server and the older
# build is then rejected. An upgraded agent uses the keys and the servers of the old one.
set -u
E2E=qup NETLAB_CROWD=10.1.17.0/24 # G1 also admits gm5.
. "$(dirname "$0")/../../lib/e2e.sh"
: "${QUORATE_OLD:=$("$root/tests/lib/released.sh")}"
[ -x "$QUORATE_OLD/ksd" ] || [ -n "${CI:-}" ] || skip "the older release could not be built"
require "the older release is built" test -x "$QUORATE_OLD/ksd"
NEW_BIN=$NETLAB_BIN ENROLLED_BY=$QUORATE_OLD
runtime=$(mktemp -d -p /dev/shm) # Agents hand over keys only on a file system in memory.
trap 'netlab_down; rm -rf "$runtime"' EXIT
ln -s "$runtime/gm2.sock" "$NETLAB_DIR"
configure_gm2() { netlab_gm_conf 2 "$@" && sed -i "/^status_socket/ s|$NETLAB_DIR|$runtime|" "$NETLAB_DIR/gm2.conf"; } # SERVER...

cluster_says() { netlab_api "$1" /v1/cluster | json_test "$2"; }
level_of() { netlab_api "$1" /v1/cluster | jq .level; }
start() { netlab_start "ksd$1" "ks$1" "$2/ksd" -c "$NETLAB_DIR/ksd$1.conf"; }
refused() { e2e_log_at_least "$1" BUILD_TOO_OLD 1; }
ended() { ! kill -0 "$(cat "$NETLAB_DIR/ksd$1.pid")" 2> /dev/null || grep -qs '^State:.Z' "/proc/$(cat "$NETLAB_DIR/ksd$1.pid")/status"; }
rekey_somewhere() { local n; for n in 1 2 3; do netlab_ksctl "$n" rekey G1 2> /dev/null && return 0; done; return 1; }
upgrade() {
    netlab_stop "ksd$1"
    start "$1" "$NEW_BIN"
    check "server $1, upgraded, is ready" netlab_wait 20 netlab_api "$1" /readyz
    check "and holds what the others hold" netlab_wait 15 netlab_same 1 2 3
}

patch_group() { # SERVER JSON [CURL_OPTION...]; the group is $group, or G1
    netlab_in "ks$1" curl -sS --unix-socket "$NETLAB_DIR/ks$1.data/ksd.sock" -X PATCH -H 'Content-Type: application/json' -H 'If-Match: *' \
        -d "$2" "${@:3}" "http://localhost/v1/policy/groups/${group:-G1}${query:-}"
}
members_send_with_long_key() {
    local n
    for n in 1 2; do ask $n show crypto gdoi json | json_test 'any(.teks[]; .sends and .remaining_s > 43200)' || return; done
}
# change_at SERVER BUILD ROUND: that server proposes changes to the policy, branches, API tokens, bars and keys.
change_at() {
    local n=$1 server="the $2 server $1"
    check "$server changes the policy" netlab_wait 10 patch_group "$n" "{\"protocol\": \"both\", \"tek\": {\"lifetime_s\": 700$3}}" -f
    check "$server adds a branch" netlab_wait 10 netlab_ksctl "$n" branch add "10.1.15.1$3" --group G1
    check "$server creates an API token" netlab_wait 10 netlab_ksctl "$n" token create "round$3" --role viewer
    check "$server bars a member" netlab_wait 10 netlab_ksctl "$n" members remove G1 "10.1.15.2$3"
    check "$server requests a rekey" netlab_wait 10 netlab_ksctl "$n" rekey G1
    check "$server has the states compared" netlab_wait 10 netlab_ksctl "$n" cluster check
}

declare -A programs=([old]=$QUORATE_OLD [new]=$NEW_BIN)
server_of() { if [ "$1" = old ]; then echo 1; else echo 3; fi; } # BUILD, while the builds are mixed
ksctl_of() { NETLAB_BIN=${programs[$1]} netlab_ksctl "$(server_of "$1")" "${@:2}"; } # BUILD COMMAND...
leader_is() { # BUILD
    cluster_says 2 "[.nodes[] | select(.leader and .primary) |
                     if .address == \"10.1.11.2\" then \"old\" else \"new\" end] == [\"$1\"]"
}
all_have_policy() { # REVISION GROUPS
    local n
    for n in 1 2 3; do
        netlab_api $n /v1/policy |
            json_test --argjson groups "$2" ".revision == $1 and .groups == \$groups" || return
    done
}
# revise_and_roll_back AUTHOR OTHER: one build makes a revision, and the other one rolls it back.
revise_and_roll_back() {
    local revision groups query=''
    [ "$1" = old ] || query='?readmit=true' # An earlier rollback has withdrawn the wider list.
    check "the servers agree" netlab_wait 15 netlab_same 1 2 3
    read -r revision groups < <(netlab_api 1 /v1/policy | jq -r '"\(.revision) \(.groups)"')
    check "the $1 build changes a lifetime and the member list" netlab_wait 10 \
        patch_group "$(server_of "$1")" '{"tek": {"lifetime_s": 6000}, "members": ["10.1.0.0/16"]}' -f
    check "the $2 build shows that change" netlab_wait 10 eval "ksctl_of $2 policy diff | grep -q 6000"
    check "the $2 build rolls it back" netlab_wait 10 ksctl_of "$2" policy rollback "$revision" --yes
    check "all servers have the earlier policy" netlab_wait 10 all_have_policy $((revision + 2)) "$groups"
}
# register_gm5 AGENT SERVER: an agent of one build registers with a server of the other.
register_gm5() {
    netlab_stop gm5
    netlab_gm_conf 5 "$(netlab_ks_net "$(server_of "$2")").2"
    echo 'learn_servers = false;' >> "$NETLAB_DIR/gm5.conf"
    NETLAB_BIN=${programs[$1]} netlab_start_gm 5
    check "the $1 agent registers with the $2 build" netlab_wait 30 netlab_registered 5
}
gm5_reaches_gm1() { netlab_in h5 ping -q -c 1 -W 1 192.168.13.10; }
eviction_is_done() { # SERVER
    netlab_api "$1" /v1/evictions | json_test '.evictions[] | select(.group == "G1") | .state == "done"'
}
remove_gm5() { # BUILD
    check "that member reaches the group" netlab_wait 20 gm5_reaches_gm1
    check "the $1 build removes it" netlab_wait 10 ksctl_of "$1" members remove G1 10.1.17.2
    check "the group's keys are replaced" netlab_wait 60 eviction_is_done "$(server_of "$1")"
    check "the removed member no longer reaches the group" eval '! gm5_reaches_gm1 > /dev/null'
    netlab_stop gm5
    check "the $1 build readmits it" netlab_wait 10 ksctl_of "$1" members admit G1 10.1.17.2
}
join_and_remove_ks4() { # BUILD
    netlab_ksd_cluster_conf 4
    netlab_start ksd4 ks4 "${programs[$1]}/ksd" -c "$NETLAB_DIR/ksd4.conf" \
        --join "$(netlab_ksctl 1 cluster token)"
    check "a server of the $1 build joins" netlab_wait 30 netlab_voters 4 4
    local id
    id=$(cat "$NETLAB_DIR/ks4.data/node.id")
    check "the $1 build removes it" netlab_wait 15 ksctl_of "$1" cluster remove "$id"
    check "three servers remain" netlab_wait 10 cluster_says 2 '.voters == 3 and (.nodes | length) == 3'
    netlab_stop ksd4
    rm -rf "$NETLAB_DIR/ks4.data" "$NETLAB_DIR/ks4.key"* "/dev/shm/quorate-$id.mark"
}
path_works() { ksctl_of "$1" path 10.1.13.2 10.1.14.2 --json | json_test '.ok and .shared_key'; } # BUILD
# administer_under LEADER FOLLOWER: these are the two builds. The follower forwards its commands to the leader.
administer_under() {
    check "the $1 build leads" netlab_wait 20 leader_is "$1"
    check "the $2 build finds a working path between the old and the new member" netlab_wait 30 path_works "$2"
    register_gm5 "$2" "$1"
    register_gm5 "$1" "$2"
    remove_gm5 "$2"
    revise_and_roll_back "$1" "$2"
    revise_and_roll_back "$2" "$1"
    join_and_remove_ks4 "$2"
    check "the $1 build still leads" netlab_wait 20 leader_is "$1"
}

# restart_gm2 PROGRAMS: the agent's only configured server is down, so it needs the servers in its state file.
restart_gm2() {
    local before
    netlab_stop gm2
    before=$(e2e_log_count gm2 GM_REGS_COMPL)
    configure_gm2 10.1.11.2
    netlab_start gm2 gm2 "$1/gm-agent" -c "$NETLAB_DIR/gm2.conf"
    netlab_wait 30 e2e_log_at_least gm2 GM_REGS_COMPL $((before + 1))
}

add_gikev2_group() {
    netlab_in ks1 curl -fsS --unix-socket "$NETLAB_DIR/ks1.data/ksd.sock" -X PUT -H 'Content-Type: application/json' -H 'If-Match: *' -d '{
        "name": "G2", "identity": 3334, "server_address": "10.1.11.2", "protocol": "gikev2", "short_lifetimes": true,
        "tek": {"transform": "aes256-gcm16", "sid_bits": 12}, "policy": [{"src": "192.168.0.0/16", "dst": "192.168.0.0/16"}],
        "rekey": {"transport": "multicast", "address": "239.1.1.2", "retransmit_s": 1, "retransmit_count": 2, "activation_s": 1,
                  "deactivation_s": 2}}' http://localhost/v1/policy/groups/G2
}
start_gikev2_member() { # N PROGRAMS
    netlab_gm_conf "$1" 10.1.12.2 10.1.11.2
    sed -i 's/"G1"; identity = 3333; };/"G2"; identity = 3334; }; protocol = "gikev2";/' "$NETLAB_DIR/gm$1.conf"
    netlab_start "gm$1" "gm$1" "$2/gm-agent" -c "$NETLAB_DIR/gm$1.conf"
}
ask() { "$NEW_BIN/gm-agent" -s "$NETLAB_DIR/gm$1.sock" "${@:2}"; } # N COMMAND...
newest_spi() { netlab_api 2 /v1/groups/G2/policy | jq -r '.teks[-1].spi'; }
# gikev2_members_moved_from SPI: both members have the group's newest key, which is a different one, and reach each other.
gikev2_members_moved_from() {
    local n spi
    spi=$(newest_spi)
    different_value "$1" "$spi" || return
    for n in 3 4; do ask $n show crypto ipsec sa | grep -qi "spi: 0x0*${spi#0x}(" || return; done
    netlab_in h3 ping -q -c 1 -W 1 192.168.16.10
}
multicast_rekeys() { e2e_log_count "gm$1" 'GM_RECV_REKEY.* to 239.1.1.2 '; } # N
has_multicast_rekeys() { [ "$(multicast_rekeys "$1")" -ge "$2" ]; }         # N COUNT

# enrol_old HOST IDENTITY: the older build enrols 10.1.17.HOST for G1, and its agent then requests that group number.
enrol_old() {
    local conf=$NETLAB_DIR/enrolled$1/gm-agent.conf
    mkdir "${conf%/*}" && netlab_in gm5 ip address add "10.1.17.$1/24" dev wan0 &&
        netlab_in gm5 "$QUORATE_OLD/gm-agent" -c "$conf" enrol --server 10.1.11.2 --backend none --token "$(ksctl_of old enrol token G1 "10.1.17.$1")" &&
        sed -i "s|/run/quorate/gm-agent.sock|$NETLAB_DIR/enrolled$1.sock|; s/identity = 3333/identity = $2/" "$conf" &&
        netlab_start "enrolled$1" gm5 "$QUORATE_OLD/gm-agent" -c "$conf"
}
may_join() { netlab_api 2 "/v1/branches/10.1.17.$1" | json_test ".groups == $2"; } # HOST GROUPS
enrolled_are_members() { netlab_api 2 /v1/groups/G1/members/10.1.17.3 && netlab_api 2 /v1/groups/G3/members/10.1.17.4; }
unconfirmed() { netlab_api 2 /v1/health | json_test "[.. | objects | select(.cause == \"unconfirmed-group\") | .count] == $1"; }

talk() { grep -q "icmp_seq=$1 " "$NETLAB_DIR/ping.log"; }
count() { sed -n 's/.*icmp_seq=\([0-9]*\) .*/\1/p' "$NETLAB_DIR/ping.log" | tail -n 1; }

netlab_up 5 4
e2e_one_lan ks1 ks2 ks3 gm3 gm4
netlab_psk > /dev/null
NETLAB_BIN=$QUORATE_OLD
check "three key servers of the older build form one cluster" netlab_cluster 3
NETLAB_BIN=$NEW_BIN
netlab_gm_conf 1 10.1.11.2 10.1.12.2 10.1.21.2
configure_gm2 10.1.11.2 10.1.12.2 10.1.21.2
netlab_start gm1 gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf"
netlab_start gm2 gm2 "$QUORATE_OLD/gm-agent" -c "$NETLAB_DIR/gm2.conf"
check "a member of this build registers" netlab_wait 30 netlab_registered 1
require "and one of the older build" netlab_wait 30 netlab_registered 2
netlab_start ping h1 ping -i 0.1 192.168.14.10
require "they talk to each other" netlab_wait 10 talk 5
old=$(level_of 1)
require "a G-IKEv2 group is added" netlab_wait 10 add_gikev2_group
start_gikev2_member 3 "$QUORATE_OLD"
start_gikev2_member 4 "$NEW_BIN"
require "its old and its new member talk" netlab_wait 30 gikev2_members_moved_from none
spi=$(newest_spi)
check "the old servers reset it" netlab_wait 10 netlab_ksctl 1 clear members G2 now
check "the new member accepts their multicast Delete" netlab_wait 10 has_multicast_rekeys 4 1
upgrade 3
upgrade 2
new=$(netlab_api 3 /v1/cluster | jq '.nodes[] | select(.self) | .level')
echo "# the older build is of level $old, the newer one of level $new"
check "with two of three upgraded the cluster is at the older level" [ "$(level_of 1) $(level_of 2) $(level_of 3)" = "$old $old $old" ]
check "which all show of all builds" netlab_wait 5 cluster_says 2 "[.nodes[].level] | sort == ([$old, $new, $new] | sort)"
check "the old server is the primary" netlab_is_primary 1
administer_under old new
change_at 1 old 1
change_at 2 new 2
check "old and new servers have the same state hash" netlab_wait 15 netlab_same 1 2 3
check "it steps down" netlab_wait 10 netlab_ksctl 1 cluster step-down
check "a new server is the primary" netlab_wait 10 eval 'netlab_is_primary 2 || netlab_is_primary 3'
check "the G-IKEv2 members have registered again" netlab_wait 30 gikev2_members_moved_from "$spi"
group=G2 check "their Rekey SA is replaced" netlab_wait 10 patch_group 2 '{"kek": {"cipher": "aes128"}}' -f
check "the old member accepts it without AUTH_KEY" netlab_wait 30 e2e_log_at_least gm3 SA_KEK_UPDATED 1
heard=$(multicast_rekeys 3)
check "a rekey is requested under the new Rekey SA" netlab_wait 10 netlab_ksctl 2 rekey G2
administer_under new old
change_at 1 old 3
change_at 3 new 4
check "old and new servers have the same state hash" netlab_wait 15 netlab_same 1 2 3
check "the old member verifies that rekey" netlab_wait 30 has_multicast_rekeys 3 $((heard + 1))
netlab_stop ksd3
start 3 "$QUORATE_OLD"
check "a downgraded server is ready" netlab_wait 20 netlab_api 3 /readyz
check "and has the same state hash" netlab_wait 15 netlab_same 1 2 3
check "no server had to rebuild its store" bash -c "! grep STORE_REBUILT $NETLAB_DIR/ksd*.log"
upgrade 3
check "the old build sets a reserve" netlab_wait 10 ksctl_of old policy reserve G1 12h --yes
check "the old and the new member send with a key that outlasts it" netlab_wait 60 members_send_with_long_key
check "old and new servers have the same state hash" netlab_wait 15 netlab_same 1 2 3
group=G3 require "the old build adds an open group" netlab_wait 10 \
    patch_group 1 '{"identity": 3335, "server_address": "10.1.11.2", "policy": [{"src": "172.16.0.0/12"}]}' -f -X PUT
require "it enrols two routers, and one of them joins that group instead" eval 'enrol_old 3 3333 && enrol_old 4 3335'
require "both register" netlab_wait 30 enrolled_are_members
check "their keys are not bound yet" may_join 3 '["G1", "G2", "G3"]'
check "a command of the newer level is refused" eval 'netlab_ksctl 2 group accept G1 2>&1 | grep "Cluster upgrade required"'
upgrade 1
for n in 1 2 3; do check "with the last one server $n is at the newer level" netlab_wait 10 cluster_says "$n" ".level == $new"; done
check "each key is bound to the group that it had joined" eval "may_join 3 '[\"G1\"]' && may_join 4 '[\"G3\"]'"
check "the command is now accepted" netlab_wait 10 netlab_ksctl 2 group accept G1
check "neither router was evicted" enrolled_are_members
check "health reports the group that differs from the token's" unconfirmed '[1]'
check "the operator confirms it" netlab_wait 10 netlab_ksctl 2 branch add 10.1.17.4 --group G3
check "which ends the report" netlab_wait 5 unconfirmed '[]'
check "the G-IKEv2 members have the current key" netlab_wait 30 gikev2_members_moved_from "$spi"
check "the old one has an IKE SA" netlab_wait 30 eval 'ask 3 show crypto ikev2 sa | grep -q READY'
reason='deleted the (KEK|IKE SA)' # Servers delete both, and the first is logged.
heard=$(e2e_log_count gm3 "$reason")
check "the new servers reset their group, and state the expected time" netlab_wait 10 eval 'netlab_ksctl 2 clear members G2 | grep "expected to end by"'
check "the old member understands the Delete" netlab_wait 30 e2e_log_at_least gm3 "$reason" $((heard + 1))
spi=$(newest_spi)
check "all its keys are deleted" netlab_wait 10 netlab_ksctl 2 clear members G2 now
check "a rekey behind it" netlab_wait 10 rekey_somewhere
check "the three hold the same" netlab_wait 15 netlab_same 1 2 3
seen=$(count)
check "the members talk on" netlab_wait 10 talk $((seen + 20))
if [ "$new" -gt "$old" ]; then
    check "keys are replaced at once" netlab_wait 15 netlab_ksctl 2 rekey G1 replace-now
    check "the policy has a history" netlab_wait 10 netlab_ksctl 3 policy history
    check "the rise stands in a log" bash -c "grep -q 'CLUSTER_LEVEL: The cluster is now at level $new' $NETLAB_DIR/ksd*.log"
    netlab_stop ksd3
    start 3 "$QUORATE_OLD"
    check "the older build says why it does not start" netlab_wait 10 refused ksd3
    check "and ends" netlab_wait 10 ended 3
    start 3 "$NEW_BIN"
    check "the newer one goes on where it was" netlab_wait 20 netlab_api 3 /readyz
    check "with the same state" netlab_wait 15 netlab_same 1 2 3
fi
check "no server reported a diverged state" bash -c "! grep STATE_DIVERGED $NETLAB_DIR/ksd*.log"
netlab_stop ping INT
tail -n 3 "$NETLAB_DIR/ping.log"
check "no packet between the members was lost in all this" e2e_each_answered ping 50
netlab_stop ksd1
check "an upgraded agent uses the servers that the old one learned" restart_gm2 "$NEW_BIN"
check "it has used the keys of the old one" e2e_log_at_least gm2 'GM_HANDOVER.*are in use' 1
check "the agents read and wrote their state files" bash -c "! grep GM_STATE_FILE $NETLAB_DIR/gm*.log"
start 1 "$NEW_BIN"
check "server 1 is ready again" netlab_wait 20 netlab_api 1 /readyz
check "both G-IKEv2 members have registered again" netlab_wait 30 gikev2_members_moved_from "$spi"
check "neither has refused a rekey" bash -c "! grep GDOI_REKEY_FAILURE $NETLAB_DIR/gm[34].log"
if [ "$new" -gt "$old" ]; then
    check "a server is removed" netlab_wait 15 netlab_ksctl 1 cluster remove "$(netlab_api 1 /v1/cluster | jq -r '.nodes[] | select(.address == "10.1.21.2") | .node_id')"
    netlab_stop ksd3
    rm -rf "$NETLAB_DIR/ks3.data"
    netlab_start ksd3 ks3 "$QUORATE_OLD/ksd" -c "$NETLAB_DIR/ksd3.conf" --join "$(netlab_ksctl 1 cluster token)"
    check "the older build cannot join" netlab_wait 10 e2e_log_at_least ksd3 'JOIN_FAILED.*the cluster.*level' 1
fi
e2e_end
