#!/usr/bin/env bash
# A random operator: three key servers, four members with a host each, packets between all hosts all the time, and one act after the
# other: rekeys, edits, restarts, servers that are cut off, replaced, step down. Nothing may be lost but what the answer to an act said.
#   tests/torture/operator.sh --seed N --acts K [--pauses N] [--without ACT,ACT] [--keep DIR]
#   tests/torture/operator.sh --replay FILE [--keep DIR]
#   tests/torture/operator.sh --shrink FILE        the shortest sequence that still finds the same
# Needs root. QUORATE_BIN: the programs (default: the release preset).
set -eu
here=$(dirname "$(readlink -f "$0")")
cd "$here/../.."
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset release > /dev/null
    cmake --build --preset release --target ksd ksctl gm-agent > /dev/null
    export QUORATE_BIN=$PWD/build/release/bin
fi
[ "${1:-}" != --shrink ] || exec python3 -B "$here/operator_shrink.py" "$2"
E2E=qop
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN

netlab_up 4 3
netlab_psk > /dev/null
servers=(10.1.{11,12,21,11,12,21}.2)
for site in 1 2 3 4; do
    netlab_gm_conf $site "${servers[@]:site-1:3}"
    echo 'request_timeout_s = 3;' >> "$NETLAB_DIR/gm$site.conf"
done
check "an operator: $*" python3 -B "$here/operator_play.py" "$@"
e2e_end
