#!/usr/bin/env bash
# Sites with the user backend outlive their key servers (tests/lib/outage.sh), on a clock that skips the idle time.
# Site 3 has the agent of release 0.5.0. QUORATE_CASES selects other cases.
set -u
E2E=qou
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/clock_skip.sh"
. "$root/tests/lib/outage.sh"
SHIPPED_CONF=$root/deploy/config/ksd.conf SITES=(1 2) RENEWALS=3 MARGIN_S=20 ELECTION_MS=300
cases=(cbc:{servers,quorum,branch}:12)
[ "${QUORATE_LONG:-0}" = 0 ] || cases+=(cbc:power:12 cbc:servers:72)

backend_keeps_keys() { true; } # This backend has no timers in the kernel.
clock_run() { clock_skip "$1"; }
netlab_start_gm() {
    local program=gm-agent
    [ "$1" != 3 ] || program=gm-agent-released
    netlab_start "gm$1" "gm$1" "$NETLAB_BIN/$program" -c "$NETLAB_DIR/gm$1.conf"
}

require "the programs share a clock" clock_skip_begin
if released=$("$root/tests/lib/released.sh" 80276ad2); then
    clock_skip_add "$released/gm-agent" gm-agent-released
    SITES+=(3)
else
    echo "SKIPPED: the site with release 0.5.0, which could not be built"
fi
for name in ${QUORATE_CASES:-${cases[*]}}; do outage_case "$name"; done
e2e_end
