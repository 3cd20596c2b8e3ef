#!/usr/bin/env bash
# Runs the unit tests of the threaded code under ThreadSanitizer: the event log, the worker pool, the HTTP thread, the Raft log writer
# and the data path workers.
set -u
cd "$(dirname "$0")/.." || exit
. tests/lib/check.sh
finish() { check_end; }
programs=(unit_base_{event,event_ring}_test unit_server_{crypto_pool,server}_test unit_api_{mailbox,http,rekey,policy,remote}_test
          unit_cluster_{cluster,driver_three}_test unit_gm-agent_{datapath_lanes,iv_log_lanes}_test)
dir=build/tsan-unity

# Some tests replace product functions, which a unity build links together with the rest of their batch. The test's definition comes first.
build() {
    cmake --preset tsan -B $dir -DCMAKE_EXE_LINKER_FLAGS=-Wl,--allow-multiple-definition > /dev/null &&
        nice tests/lib/unity_build.py $dir "${programs[@]}"
}
# The runtime of gcc 12 cannot map its shadow memory under the address space randomization of newer kernels.
race_free() { (cd $dir/tests && setarch -R "./$1" > "$1.log" 2>&1) || { tail -n 80 "$dir/tests/$1.log"; return 1; }; }

unset QUORATE_BIN QUORATE_BUILD
export TSAN_OPTIONS="halt_on_error=1 suppressions=$PWD/tests/lib/tsan.supp"
require "the tests build with ThreadSanitizer" build
for program in "${programs[@]}"; do check "$program has no data race" race_free "$program"; done
finish
