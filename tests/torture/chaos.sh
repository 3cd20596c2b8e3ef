#!/usr/bin/env bash
# Random faults of random key servers, with registrations and rekeys going on; then: was anything lost that was acknowledged?
#   tests/torture/chaos.sh [ROUNDS] [SEED]      default: 10 rounds, a seed from the clock (printed)
# A round takes 2 to 3 s. Needs root. QUORATE_KEEP: a directory to which logs and data of a failed run are copied.
# QUORATE_BIN: the programs (default: the bench preset).
set -eu
cd "$(dirname "$(readlink -f "$0")")/../.."
rounds=${1:-10} seed=${2:-$(date +%s)}
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl gdoi_load > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin
fi
E2E=qch NETLAB_CROWD=10.1.128.0/17 NETLAB_IKE='rate_per_s = 100000; rate_burst = 100000;'
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN

# A server without a quorum gives members committed keys, and commits later that they are there, not how often they came. Here each
# registration is counted, and on a slow machine a fault lasts long enough for that: nobody does it.
eval "$(declare -f netlab_ksd_cluster_conf | sed '1s/netlab_ksd_cluster_conf/plain_cluster_conf/')"
netlab_ksd_cluster_conf() {
    plain_cluster_conf "$@"
    sed -i 's/^cluster = {/& minority_serve_s = 0;/' "$NETLAB_DIR/ksd$1.conf"
}

netlab_up 1 3
netlab_crowd 1
netlab_psk > /dev/null
check "three key servers form one cluster" netlab_cluster 3 60 300
[ "$failed" = 0 ] && check "$rounds rounds with seed $seed" python3 -B tests/torture/chaos.py "$rounds" "$seed"
[ "$failed" = 0 ] || [ -z "${QUORATE_KEEP:-}" ] || cp -r "$NETLAB_DIR" "$QUORATE_KEEP"
e2e_end
