#!/usr/bin/env bash
# G-IKEv2 against strongSwan (gikev2_charon.sh), and against GDOI on three key servers: memory per member, CPU per registration, and
# the time to rekey a mixed group.
#   tests/bench/gikev2.sh [MEMBERS] [PARTS]      default: 10000 "charon memory registrations rekeys"
# Prints figures and asserts nothing about time. Needs root. It runs at nice -15, but with autogroup scheduling that only counts within
# its session: on a busy machine, also write -15 to /proc/self/autogroup in a session of its own.
set -eu
cd "$(dirname "$(readlink -f "$0")")/../.."
members=${1:-10000} parts=${2:-charon memory registrations rekeys}
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl gdoi_load interop_ike2_peer > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin IKE2_PEER=$PWD/build/bench/tests/interop_ike2_peer
fi
renice -n -15 -p $$ > /dev/null
E2E=qbk NETLAB_CROWD=10.1.128.0/17 NETLAB_QUICK=1 NETLAB_IKE='rate_per_s = 100000; rate_burst = 100000; half_open_max = 4096;'
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN PYTHONPATH=$PWD/tests/torture

# Two groups that differ only in name and identity, and accept both protocols.
eval "original_$(declare -f netlab_ksd_conf)"
netlab_ksd_conf() {
    local file=$NETLAB_DIR/ksd$1.conf group
    original_netlab_ksd_conf "$@"
    sed -i 's/identity = 3333;/& protocol = "both";/' "$file"
    group=$(sed -n '/^    {$/,/^    }$/{s/"G1"/"G2"/; s/3333/3334/; p}' "$file" | tr -d '\n')
    sed -i "s#^    }\$#    }, $group#" "$file"
}
# Each measurement gets a new cluster, so that it cannot reuse memory that another has freed.
measure() {
    for n in 1 2 3; do netlab_stop "ksd$n"; rm -rf "$NETLAB_DIR/ks$n.data" "$NETLAB_DIR/ks$n.key"; done
    require "three key servers form one cluster" netlab_cluster 3
    check "$*" python3 -B tests/bench/gikev2.py "$1" "$members" "${@:2}"
}

netlab_up 1 3
netlab_crowd 1
netlab_psk > /dev/null
python3 -B tests/bench/cluster.py machine
for part in $parts; do
    if [ "$part" = charon ]; then
        check charon env -u NETLAB -u NETLAB_DIR -u NETLAB_BIN tests/bench/gikev2_charon.sh
    elif [ "$part" = memory ]; then
        measure memory 1 2 3
        measure memory 2
    else
        measure "$part"
    fi
done
e2e_end
