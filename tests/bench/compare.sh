#!/usr/bin/env bash
# Compares the registration cost, commit rate and failover time of this build with those of a baseline, in
# alternating rounds of one run. Each measurement uses a new cluster of three key servers.
#   tests/bench/compare.sh BASELINE [ROUNDS] [FAULT]     default: 8 kill; other faults: stop, cut
# BASELINE is build/bench of another checkout, made with:
#   cmake --preset bench && ninja -C build/bench ksd ksctl commit_bench
# QUORATE_BIN is the directory of this build's programs (default: the bench preset). Build both alike.
# Prints figures and asserts nothing about time. Needs root.
set -eu
baseline=$(readlink -f "${1:?usage: tests/bench/compare.sh BASELINE [ROUNDS] [FAULT]}")
rounds=${2:-8} fault=${3:-kill}
for program in bin/ksd bin/ksctl tests/commit_bench; do
    [ -x "$baseline/$program" ] || { echo "$baseline must contain $program" >&2; exit 2; }
done
[[ $fault =~ ^(kill|stop|cut)$ ]] || { echo "unknown fault '$fault'; expected kill, stop or cut" >&2; exit 2; }
cd "$(dirname "$(readlink -f "$0")")/../.."
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl gdoi_load commit_bench > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin
fi
E2E=qbf NETLAB_CROWD=10.1.128.0/17
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN PYTHONPATH=$PWD/tests/torture

in_new_cluster() { # BIN ARGUMENT...: runs compare.py with these arguments.
    local n
    NETLAB_BIN=$1 netlab_cluster 3 || return 1
    disown -a # The shell would report each killed server.
    python3 -B tests/bench/compare.py "${@:2}" || return 1
    for n in 1 2 3; do netlab_stop "ksd$n" KILL; rm -rf "$NETLAB_DIR/ks$n.data" "$NETLAB_DIR/ks$n.key"*; done
}
measure() { # BENCHMARK BUILD
    local bin=$QUORATE_BIN
    [ "$2" = current ] || bin=$baseline/bin
    case $1 in
    registration) NETLAB_IKE='rate_per_s = 100000; rate_burst = 100000;' in_new_cluster "$bin" "$@" ;;
    commit) python3 -B tests/bench/compare.py "$@" "$bin/../tests/commit_bench" ;;
    failover) in_new_cluster "$bin" "$@" "$fault" ;;
    esac
}

netlab_up 1 3
netlab_crowd 1
netlab_psk > /dev/null
builds=(baseline current)
for ((round = 1; round <= rounds; round++)); do
    for benchmark in registration commit failover; do
        for build in "${builds[@]}"; do
            require "round $round, $benchmark, $build" measure "$benchmark" "$build"
        done
    done
    builds=("${builds[1]}" "${builds[0]}")
done
python3 -B tests/bench/compare.py report
e2e_end
