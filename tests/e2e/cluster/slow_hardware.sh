#!/usr/bin/env bash
# Three key servers with default settings: one joins over a slow link, then the primary fails while every sync takes
# 500 ms. No event loop may sync a file. QUORATE_LONG=1 writes enough for the join to need a snapshot.
# shellcheck disable=SC2317 # check and netlab_wait call the functions.
set -uo pipefail
export E2E=slow NETLAB_CROWD=10.77.0.0/16
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
# shellcheck source=tests/lib/wan.sh
. "$(dirname "$0")/../../lib/wan.sh"

start() {
    netlab_ksd_cluster_conf "$1"
    wan_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$1.conf" "${@:2}"
}
cluster() { netlab_api "$1" /v1/cluster | json_test "$2"; }
peer() { cluster "$1" ".nodes[] | select(.address == \"$(netlab_ks_net "$2").2\") | $3"; }
status_shows() { grep -E "$2" <(netlab_ksctl "$1" cluster status); }
fill_log() {
    netlab_in ks1 python3 - "$1" <<'PY'
import http.client, json, sys
api = http.client.HTTPConnection("127.0.0.1", 8480)
for i in range(int(sys.argv[1])):
    body = json.dumps({"member": f"10.77.{i // 250}.{i % 250 + 1}"})
    api.request("POST", "/v1/groups/G1/enrolments", body, {"Content-Type": "application/json"})
    reply = api.getresponse()
    text = reply.read()
    assert reply.status < 300, text
PY
}
changes=500 rate=512kbit progress='entries behind'
[ -z "${QUORATE_LONG:-}" ] || changes=4500 rate=1mbit progress='snapshot [0-9]+% of'

netlab_up 1 3
netlab_psk > /dev/null
start 1 --init
require "the first server is ready" netlab_wait 30 netlab_api 1 /v1/groups/G1
netlab_wait 30 netlab_api 1 /readyz
start 2 --join "$(netlab_ksctl 1 cluster token)"
require "the second server joins" netlab_wait 30 netlab_voters 1 2
require "the log grows" fill_log "$changes"

require "the third site is 100 ms away, with 1% loss" wan_delay wan ks3 100 1
wan_rate wan ks3 "$rate"
start 3 --join "$(netlab_ksctl 1 cluster token)"
check "cluster status shows its progress" netlab_wait 20 status_shows 1 "^Catching up.*$progress"
require "it catches up and votes" netlab_wait 60 netlab_voters 1 3
fast=$(peer 1 2 .link.sent_octets) slow=$(peer 1 3 .link.sent_octets)
check "the slow link carried $slow bytes, the fast one $fast" test $((slow * 10)) -le $((fast * 13))
check "the election timeout follows the round-trip time" netlab_wait 10 cluster 2 '.timers.election_ms >= 590'
check "a certificate is renewed" netlab_ksctl 2 cluster certs renew "$(peer 2 2 .node_id | tr -d '"')"
check "and saved" netlab_wait 20 e2e_log_at_least ksd2 CERT_RENEWED 1

term=$(cluster 2 .term)
wan_sync_ms ksd2 500
wan_sync_ms ksd3 500
netlab_stop ksd1 KILL
require "a primary is elected at 500 ms per sync" e2e_within 20 netlab_is_primary 2
netlab_gm_conf 1 10.1.12.2
netlab_start_gm 1
check "a member registers" netlab_wait 30 netlab_registered 1
check "a rekey is committed" netlab_ksctl 2 rekey G1
check "that took few terms" cluster 2 ".term <= $term + 4"
check "the log names the disk" e2e_log_at_least ksd2 "DISK_LATENCY_HIGH.*$NETLAB_DIR" 1
check "so does cluster status" netlab_wait 10 status_shows 2 '^Slow disk.*10.1.21.2'
check "loop latency is exported" grep -Eq '^quorate_loop_turn_seconds_count [1-9]' <(netlab_api 2 /metrics)

for n in 1 2 3; do
    wan_sync_ms "ksd$n" 0
    netlab_stop "ksd$n"
    check "the event loop of server $n synced no file" wan_loop_never_synced "ksd$n"
done
e2e_end
