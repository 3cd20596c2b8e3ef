#!/usr/bin/env bash
# The key server moves to a new machine. Online agents follow within seconds, and the removal names the others.
# Then a server is removed while it is partitioned, and its CA and its peers are replaced before it returns.
# QUORATE_AGENT_BIN may name the programs of another release for the online agents.
set -u
E2E=qsm NETLAB_GROUP='protocol = "both";' NETLAB_CROWD=10.1.16.0/24
. "$(dirname "$0")/../../lib/e2e.sh"

api_is() { netlab_api "$1" "$2" | json_test "$3" > /dev/null; }
node_id() { netlab_api "$1" /v1/cluster | json_test -r '.nodes[] | select(.self) | .node_id'; }
start_online_agent() { NETLAB_BIN=${QUORATE_AGENT_BIN:-$NETLAB_BIN} netlab_start_gm "$1"; }
is_rotated() { api_is "$1" /v1/cluster/certs '.ca_rotation == null'; }
names_both() { grep -q '2 members.*: 10.1.1[56].2, 10.1.1[56].2\.' <<< "$1"; }
status_names_both() { names_both "$(netlab_ksctl "$1" status | grep "$2")"; }
join() { # NEW VIA VOTERS
    rm -rf "$NETLAB_DIR/ks$1.data"
    netlab_ksd_cluster_conf "$1"
    sed -i -e '/^psk/,/^);/d' -e 's/ join = "[^"]*";//' -e "/^cluster/s/}/join = \"$(netlab_ks_net "$2").2:8482\"; }/" "$NETLAB_DIR/ksd$1.conf"
    netlab_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$1.conf" --join "$(netlab_ksctl "$2" cluster token)"
    netlab_wait 20 netlab_voters "$2" "$3" && netlab_wait 20 netlab_api "$1" /readyz
}
remove() { netlab_ksctl "$1" "${@:3}" cluster remove "$2" > "$NETLAB_DIR/removal" 2>&1; }
retire() { # OLD SUCCESSOR [json]
    netlab_is_primary "$2" > /dev/null || netlab_wait 10 netlab_ksctl "$1" cluster step-down
    netlab_wait 20 remove "$2" "$(node_id "$1")" "${@:3}" && netlab_stop "ksd$1"
}

netlab_up 4 3
netlab_psk > /dev/null
require "one key server forms a cluster" netlab_cluster 1
for n in 1 2 3 4; do
    netlab_gm_conf $n 10.1.11.2
    echo 'request_timeout_s = 2;' >> "$NETLAB_DIR/gm$n.conf"
done
echo 'protocol = "gikev2";' >> "$NETLAB_DIR/gm2.conf"
echo 'learn_servers = false;' >> "$NETLAB_DIR/gm4.conf"
for n in 1 2; do start_online_agent $n; done
for n in 3 4; do netlab_start_gm $n; done
require "four agents report" netlab_wait 30 api_is 1 /v1/health '.groups[0].members.healthy == 4'
netlab_stop gm3 KILL

require "a second server joins" join 2 1 2
check "within seconds, only the offline and the static agent lack it" e2e_within 10 status_names_both 2 'only one'
check "that is no alarm" netlab_wait 10 api_is 2 /v1/health '.state == "healthy"'
for n in 1 2; do check "gm$n did not register again" e2e_registered_once gm$n; done
require "the first server is removed" retire 1 2
check "the removal names the stranded agents" names_both "$(cat "$NETLAB_DIR/removal")"
check "so does the health report" netlab_wait 10 api_is 2 /v1/health \
    '[.problems[] | select(.cause == "no-known-server") | .examples[].address] | sort == ["10.1.15.2", "10.1.16.2"]'
for n in 1 2; do netlab_stop gm$n KILL; start_online_agent $n; done
for n in 1 2; do check "gm$n finds the new server after a restart" netlab_wait 20 netlab_registered $n; done

require "a third server joins" join 3 2 2
partitioned=$(node_id 3)
require "a server joins at the first address" join 1 2 3
check "no member is stranded any more" netlab_wait 10 api_is 2 /v1/health 'all(.problems[]; .cause != "no-known-server")'
netlab_in wan ip route add blackhole 10.1.21.2
require "a CA rotation starts during a partition" netlab_wait 10 netlab_ksctl 2 cluster authority rotate
require "the partitioned server is removed" netlab_wait 20 remove 2 "$partitioned"
check "without a warning" test "$(wc -l < "$NETLAB_DIR/removal")" = 1
require "the rotation ends" netlab_wait 20 is_rotated 2
require "one of its peers is removed" retire 1 2 json
check "the JSON response names the stranded agents" json_test \
    '(.removed | length) == 32 and (.stranded.members | sort) == ["10.1.15.2", "10.1.16.2"]' < "$NETLAB_DIR/removal"
require "and replaced" join 1 2 2
require "the other is removed" retire 2 1
netlab_in wan ip route del blackhole 10.1.21.2
check "it learns of its removal from the replacement" netlab_wait 20 e2e_log_at_least ksd3 KS_REMOVED 1
check "the replacement stays ready" api_is 1 /readyz .ready
e2e_end
