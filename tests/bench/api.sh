#!/usr/bin/env bash
# Do those who ask the API disturb the members? A crowd in one group at three key servers; at the primary:
#   reads     wrk on lists of members, and rekeys of all of them: each alone, and both at once
#   clients   registrations a second, alone and beside 5,000 connections that send an octet a second, and bodies of 10 MB; memory of ksd
#   tests/bench/api.sh [MEMBERS] [PARTS]      default: 10000 "clients reads"
# Those who ask give way to everybody else (nice 19), as if they were on other machines. Prints figures and asserts nothing about time.
# Needs root, and wrk of Debian's package for "reads".
set -eu
cd "$(dirname "$(readlink -f "$0")")/../.."
members=${1:-10000} parts=${2:-clients reads}
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl gdoi_load > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin
fi
E2E=qba NETLAB_CROWD=10.1.128.0/17 NETLAB_IKE='rate_per_s = 100000; rate_burst = 100000; half_open_max = 4096;'
NETLAB_API='listen = [ "127.0.0.1", "0.0.0.0" ];'
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN PYTHONPATH=$PWD/tests/torture

netlab_up 1 3
netlab_crowd 1
netlab_psk > /dev/null
check "three key servers form one cluster" netlab_cluster 3 280 3600
for part in $parts; do check "$part" python3 -B tests/bench/api.py "$part" "$members"; done
e2e_end
