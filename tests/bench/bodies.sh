#!/usr/bin/env bash
# What large request bodies cost one key server: the time and memory of refusing oversized ones (targets: 1 s and four times
# the body), and the longest turn of the event loop for the largest invalid and valid ones (target: 100 ms of CPU).
# Prints figures and asserts nothing about time. Needs root.
set -eu
cd "$(dirname "$(readlink -f "$0")")/../.."
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin
fi
E2E=qbb
. tests/lib/e2e.sh

netlab_up 0 1
netlab_psk > /dev/null
require "the server is ready" netlab_cluster 1
check "bodies" env PYTHONPATH=tests/lib python3 -B tests/bench/bodies.py "$NETLAB_DIR"
e2e_end
