#!/usr/bin/env bash
# An agent that first registers while its key server has no quorum is judged by its reports once the quorum returns.
set -u
E2E=qmh
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"

api_says() { netlab_api 1 "$1" | json_test "$2"; }

netlab_up 1 3
netlab_psk > /dev/null
require "the cluster forms" netlab_cluster 3
require "the group has a key" netlab_wait 30 api_says /v1/health '.groups[0].tek_remaining_s > 0'
netlab_stop ksd2
netlab_stop ksd3
require "the quorum is lost" netlab_wait 30 api_says /v1/health '.servers.quorum == false'
netlab_gm_conf 1 10.1.11.2
echo 'report_interval_s = 5;' >> "$NETLAB_DIR/gm1.conf"
netlab_start_gm 1
require "the agent registers without a quorum" netlab_wait 60 netlab_registered 1
netlab_start ksd2 ks2 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd2.conf"
check "it is healthy when the quorum returns" netlab_wait 30 api_says /v1/branches '.branches[0].health.state == "healthy"'
netlab_in h1 ip link set eth0 down
check "a failure of its LAN is reported" netlab_wait 30 api_says /v1/branches '.branches[0].health.cause == "traffic-blocked"'
e2e_end
