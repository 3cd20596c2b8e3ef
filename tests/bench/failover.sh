#!/usr/bin/env bash
# Compares the failover of this build with that of a baseline, in alternating rounds of one run. Each measurement uses a new cluster
# of three key servers with default settings.
#   tests/bench/failover.sh BASELINE [ROUNDS] [FAULT]     default: 10 kill; other faults: stop, cut
# BASELINE is the directory of the baseline's ksd and ksctl. QUORATE_BIN is that of this build (default: the bench preset). Build both alike.
# Prints figures and asserts nothing about time. Needs root.
set -eu
baseline=$(readlink -f "${1:?usage: tests/bench/failover.sh BASELINE [ROUNDS] [FAULT]}") rounds=${2:-10} fault=${3:-kill}
[[ -x $baseline/ksd && -x $baseline/ksctl ]] || { echo "$baseline must contain ksd and ksctl" >&2; exit 2; }
[[ $fault =~ ^(kill|stop|cut)$ ]] || { echo "unknown fault '$fault'; expected kill, stop or cut" >&2; exit 2; }
cd "$(dirname "$(readlink -f "$0")")/../.."
if [ -z "${QUORATE_BIN:-}" ]; then
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl gdoi_load > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin
fi
E2E=qbf NETLAB_CROWD=10.1.128.0/17
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN PYTHONPATH=$PWD/tests/torture

measure() { # baseline or current
    local n bin=$QUORATE_BIN
    [ "$1" = current ] || bin=$baseline
    NETLAB_BIN=$bin netlab_cluster 3 || return 1
    disown -a # The shell would report each killed server.
    python3 -B tests/bench/failover.py measure "$1" "$fault" || return 1
    for n in 1 2 3; do netlab_stop "ksd$n" KILL; rm -rf "$NETLAB_DIR/ks$n.data" "$NETLAB_DIR/ks$n.key"*; done
}

netlab_up 1 3
netlab_crowd 1
netlab_psk > /dev/null
builds=(baseline current)
for ((round = 1; round <= rounds; round++)); do
    for build in "${builds[@]}"; do require "round $round, $build" measure "$build"; done
    builds=("${builds[1]}" "${builds[0]}")
done
python3 -B tests/bench/failover.py report
e2e_end
