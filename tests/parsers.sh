#!/usr/bin/env bash
# Runs the tests of the parsers, the fuzz corpora and the vectors with ASan and UBSan. tests/CMakeLists.txt selects them.
set -u
cd "$(dirname "$0")/.." || exit
. deploy/lib/build.sh
. tests/lib/check.sh
finish() { check_end; }

export QUORATE_BIN=$PWD/build/dev/bin QUORATE_BUILD=$PWD/build/dev QUORATE_LOW_PRIORITY=1
require "the tests build" build_preset dev parser_tests
check "they pass" ctest --test-dir build/dev -L '^parser$' -j "$(nproc)" --output-on-failure --no-tests=error
finish
