#!/usr/bin/env bash
# build.sh [TARGET...] - builds the fuzz targets (all by default) in build/fuzz, and prints their names.
set -eu
cd "$(dirname "$0")/../.."
targets=("$@")
[ $# -gt 0 ] || mapfile -t targets < <(basename -s _fuzz.c tests/fuzz/*/*_fuzz.c)
PATH=$(deploy/toolchain)
cmake --preset fuzz > /dev/null
ninja --quiet -C build/fuzz "${targets[@]/#/fuzz_}" >&2
printf '%s\n' "${targets[@]}"
