#!/usr/bin/env bash
# Disk writes and memory of three key servers over time.
#   tests/bench/idle.sh writes [SIZES] [SECONDS]   agents report with default timers; default: "2 1000 10000 100000" 600
#   tests/bench/idle.sh paths [SIZE] [SECONDS]     the sites also probe each other, and then half of them fail; default: 10000 300
#   tests/bench/idle.sh refusal                    memory after two refused policies of 1 MB
#   tests/bench/idle.sh churn [MINUTES]            memory under accelerated churn; default: 60
# QUORATE_BASELINE may name a directory with the ksd and ksctl of another optimized build (see compare.sh). That build then runs at the
# same time, and ratios are printed. Asserts nothing about time. Needs root, loop devices, and 10 GB of memory per build for 100,000 agents.
# Writes are the sectors written to a follower's own ext4 device, including the journal. Memory, CPU time and traffic are those of the first
# server. Daily rates are extrapolated from one window without a snapshot; the manual's estimate adds hourly rekeys, and 12 bytes per report
# for snapshots. A report_interval_s below 180 causes more commits. A server that locks its memory needs Linux 5.18 to return it. The
# manual's figures for "writes" come from a busy machine.
set -eu
cd "$(dirname "$(readlink -f "$0")")/../.."
part=${1:?writes, paths, refusal or churn}
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl gdoi_load agent_crowd > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin
fi

compare() { # ARGUMENT...: runs this script once for each build, and prints their figures side by side.
    local baseline='' status=0
    if [ -n "${QUORATE_BASELINE:-}" ]; then
        tests/bench/idle.sh one "$QUORATE_BASELINE" "$results/baseline" "$@" > "$results/baseline.log" &
        baseline=$!
    fi
    tests/bench/idle.sh one "$QUORATE_BIN" "$results/current" "$@" > "$results/current.log" || status=1
    [ -z "$baseline" ] || wait "$baseline" || status=1
    [ $status = 0 ] || { cat "$results"/*.log; return 1; }
    printf '%-56s %10s %10s %7s\n' "$* (load average $(cut -d ' ' -f 3 /proc/loadavg))" current ${baseline:+baseline ratio}
    paste "$results/current" ${baseline:+"$results/baseline"} |
        awk -F '\t' '{ printf "%-56s %10s %10s %7s\n", $1, $2, $4, ($4 > 0 ? sprintf("%.3f", $2 / $4) : "") }'
}

if [ "$part" != one ]; then
    results=$(mktemp -d)
    trap 'rm -rf "$results"' EXIT
    case $part in
    writes) for size in ${2:-2 1000 10000 100000}; do compare writes "$size" "${3:-600}"; done ;;
    paths) compare paths "${2:-10000}" "${3:-300}" ;;
    churn) compare churn "${2:-60}" ;;
    *) compare "$part" ;;
    esac
    exit
fi

export E2E=qbi NETLAB_CROWD=10.64.0.0/14
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN=$2 PYTHONPATH=$PWD/tests/lib:$PWD/tests/torture
figures=$3 data=$NETLAB_DIR/ks3.data lifetimes=()
shift 3

unmount() {
    netlab_down
    ! mountpoint -q "$data" || umount "$data"
}

# The lab's IKE lifetime is shorter than the default.
eval "original_$(declare -f netlab_ksd_cluster_conf)"
netlab_ksd_cluster_conf() {
    original_netlab_ksd_cluster_conf "$@"
    sed -i 's/lifetime_s = 1200;//' "$NETLAB_DIR/ksd$1.conf"
}

trap unmount EXIT
netlab_up 1 3
netlab_crowd 1
netlab_psk > /dev/null
(umask 077 && openssl rand -hex 32 > "$NETLAB_DIR/backup.key")
netlab_gm_conf 1 10.1.11.2 10.1.12.2 10.1.21.2
[ "$1" = paths ] || sed -i 's/backend = "user";[^}]*/backend = "none"; /' "$NETLAB_DIR/gm1.conf"
case $1 in
writes | paths) # The third server gets its own device, whose counters include the file system's journal.
    truncate -s 1G "$NETLAB_DIR/disk"
    mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 "$NETLAB_DIR/disk"
    mkdir "$data"
    mount -o loop "$NETLAB_DIR/disk" "$data"
    ;;
churn)
    lifetimes=(30 150)
    export NETLAB_GROUP='protocol = "both";'
    echo 'report_interval_s = 10;' >> "$NETLAB_DIR/gm1.conf"
    ;;
esac
require "three key servers form a cluster" netlab_cluster 3 "${lifetimes[@]}"
check "$*" python3 -B -u tests/bench/idle.py "$figures" "$@"
unmount
e2e_end
