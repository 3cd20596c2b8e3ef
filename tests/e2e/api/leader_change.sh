#!/usr/bin/env bash
# Policy changes arrive while the Raft leader changes. A new leader exists in time, so each gets a definite answer and is applied once.
set -u
E2E=qlc
. "$(dirname "$0")/../../lib/e2e.sh"
export NETLAB NETLAB_DIR NETLAB_BIN

send() { PYTHONPATH=$root/tests/torture python3 -B "$root/tests/e2e/api/leader_change.py" "$1"; }

netlab_up 0 3
netlab_psk > /dev/null
require "three key servers form one cluster" netlab_cluster 3
check "a request that has been running for a while still waits for an election" send late_election
check "a transfer of leadership fails no policy change" send transfers
e2e_end
