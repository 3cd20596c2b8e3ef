#!/usr/bin/env bash
# tests/long/debian13.sh [lab] [unit] [packages] - a clone of HEAD in a minimal Debian 13 system; default: all steps.
#   lab        deploy/lab up, which installs its own dependencies
#   unit       the unit tests and test vectors, with warnings as errors
#   packages   tests/e2e/packaging/package.sh: build, lintian, install, run under systemd, upgrade, purge
# The system is reused by later runs (tests/lib/debian_root.sh).
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
. "$root/tests/lib/check.sh"
. "$root/tests/lib/debian_root.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
tree=$roots/debian13
finish() { check_end; }
run() { logged "$roots/debian13-$1.log" in_root "$tree" bash -ec "$2"; } # NAME SCRIPT

step_lab() {
    check "deploy/lab up passes traffic without a sandbox denial" run lab '
        trap "deploy/lab down" EXIT
        deploy/lab up
        ! grep "sandbox denied" .lab/*.log'
}
step_unit() {
    check "the unit tests compile and pass" run unit '
        deploy/install-deps --build
        PATH=$(deploy/toolchain)
        cmake --preset dev -DQUORATE_SANITIZE= -DCMAKE_C_FLAGS_DEBUG="-O0 -Wno-format-truncation -Wno-restrict"
        ctest --preset dev -N 2> /dev/null | grep -oP "#\d+: \K(unit|vectors)_.*" |
            xargs ninja -C build/dev -j "$(nproc)" -k 0 ksd ksctl gm-agent quorate-hooks coop-learn
        ctest --preset dev -j "$(nproc)" --no-tests=error -R "^(unit|vectors)_"'
    sed -n '/tests passed/s/^/# /p' "$roots/debian13-unit.log"
}
step_packages() {
    # Without a set, install-deps would also require Node.js, which these tests do not use.
    check "all test dependencies install" run dependencies '
        deploy/install-deps --package
        DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends $(deploy/install-deps --list)'
    mkdir -p "$tree/src/build" && ln -f "$roots/trixie.tar" "$tree/src/build/test-base.tar"
    check "the packages build, install, run and upgrade" run packages 'QUORATE_LONG=1 tests/e2e/packaging/package.sh'
    check "no package test was skipped" bash -c "! grep SKIPPED '$roots/debian13-packages.log'"
}

[ $# -gt 0 ] || set -- lab unit packages
for step; do
    declare -F "step_$step" > /dev/null || { echo "usage: $0 [lab] [unit] [packages]" >&2; exit 2; }
done
require "Debian 13 with a clone" logged "$roots/debian13.log" debian_root trixie "$tree"
for step; do "step_$step"; done
finish
