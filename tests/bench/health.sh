#!/usr/bin/env bash
# CPU time of the health report, the metrics and the branch list on one key server whose branches all send reports. The server
# first runs BASELINE, and is then upgraded to this build with the same data and agents.
#   tests/bench/health.sh BASELINE [SIZE]      default: 100000
# BASELINE is a directory with the ksd and ksctl of another optimized build (see compare.sh).
# Prints figures and asserts nothing about time. Needs root, and 10 GB of memory for 100,000 agents.
set -eu
baseline=$(readlink -f "${1:?usage: tests/bench/health.sh BASELINE [SIZE]}")
cd "$(dirname "$(readlink -f "$0")")/../.."
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl agent_crowd > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin
fi
export E2E=qbh NETLAB_CROWD=10.64.0.0/14
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN PYTHONPATH=$PWD/tests/torture

bench() { python3 -B -u tests/bench/health.py "$@"; }
start_cluster() { NETLAB_BIN=$baseline NETLAB_IKE='rate_per_s = 100000; rate_burst = 100000;' netlab_cluster 1; }

size=${2:-100000}
netlab_up 1 1
netlab_crowd 1
netlab_psk > /dev/null
netlab_gm_conf 1 10.1.11.2
require "the baseline forms a cluster" start_cluster
require "$size branches are provisioned" bench provision "$size"
netlab_start crowd gm1 "$QUORATE_BIN/../tests/agent_crowd" "$NETLAB_DIR/gm1.conf" "$NETLAB_DIR/crowd.csv"
require "the baseline is measured" bench baseline "$size"
netlab_stop ksd1
netlab_start ksd1 ks1 "$QUORATE_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
require "the upgraded server is ready" netlab_wait 120 netlab_api 1 /readyz
check "this build is measured" bench current "$size"
e2e_end
