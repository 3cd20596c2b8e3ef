#!/usr/bin/env bash
# How the cost of a three-server cluster grows with one AES-CBC group whose members have their own keys: CPU time per
# operation, memory per member and the longest event loop turn, with the ratios of the last size to the first.
#   tests/bench/scale.sh [SIZES] [LISTED]      default: "10000 100000" 10000
# SIZES are numbers of branches. LISTED is the size of another run, with the keys in the psk list of ksd.conf; 0 skips it.
# Prints figures and asserts nothing about time. Needs root and 3 GB of memory.
set -eu
cd "$(dirname "$(readlink -f "$0")")/../.."
sizes=${1-10000 100000} listed=${2:-10000}
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl gdoi_load > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin
fi
export E2E=qbs NETLAB_CROWD=10.64.0.0/14 NETLAB_QUICK=1
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN PYTHONPATH=$PWD/tests/torture

wipe() {
    netlab_stop "ksd$1"
    rm -rf "$NETLAB_DIR/ks$1.data" "$NETLAB_DIR/ks$1.key"
    mkdir "$NETLAB_DIR/ks$1.data"
}

replace_server() {
    local id token
    id=$(netlab_api 3 /v1/cluster | jq -r '.nodes[] | select(.self) | .node_id')
    wipe 3
    netlab_wait 20 netlab_ksctl 1 cluster remove "$id" && token=$(netlab_ksctl 1 cluster token) || return 1
    netlab_start ksd3 ks3 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd3.conf" --join "$token"
    netlab_wait 120 netlab_voters 1 3 && netlab_wait 60 netlab_same 1 2 3
}

measure() { # PART SIZE
    require "three key servers form a cluster" netlab_cluster 3
    check "$2 $1" python3 -B -u tests/bench/scale.py "$@"
    check "a replacement server reaches the same state" replace_server
    for n in 1 2 3; do wipe "$n"; done
}

netlab_up 1 3
netlab_crowd 1
netlab_psk > /dev/null
(umask 077 && openssl rand -hex 32 > "$NETLAB_DIR/backup.key")
python3 -B tests/bench/cluster.py machine
[ "$listed" = 0 ] || measure listed "$listed"
for size in $sizes; do measure branches "$size"; done
[ -z "$sizes" ] || python3 -B tests/bench/scale.py ratios "${sizes%% *}" "${sizes##* }"
e2e_end
