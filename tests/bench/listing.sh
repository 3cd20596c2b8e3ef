#!/usr/bin/env bash
# CPU time of reading the whole branch list and a single branch, at 10,000 and 100,000 provisioned branches without agents.
# Prints the ratio of the two lists, which should be at most 15. QUORATE_BIN selects another optimized build. Needs root.
set -eu
cd "$(dirname "$(readlink -f "$0")")/../.."
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin
fi
export E2E=qbl
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN PYTHONPATH=$PWD/tests/torture

netlab_up 1 1
netlab_psk > /dev/null
require "the server forms a cluster" netlab_cluster 1
check "both lists can be read" python3 -B -u tests/bench/health.py listing 100000
e2e_end
