#!/usr/bin/env bash
# Sites with the user backend outlive their key servers (tests/lib/outage.sh), on a clock that skips the idle time.
# QUORATE_CASES selects other cases.
set -u
E2E=qou
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/clock_skip.sh"
. "$root/tests/lib/outage.sh"
SHIPPED_CONF=$root/deploy/config/ksd.conf SITES=(1 2) RENEWALS=3 MARGIN_S=20 HEALTHY_S=30 ELECTION_MS=300
cases=(cbc:{servers,quorum,branch}:12)
[ "${QUORATE_LONG:-0}" = 0 ] || cases+=(cbc:power:12 cbc:servers:72)

backend_keeps_keys() { true; } # This backend has no timers in the kernel.
clock_run() { clock_skip "$1"; }

# While site 2 is cut off, an operator previews a change and removes site 1. Site 3 stays connected.
says() { netlab_ksctl 1 "${@:2}" > "$NETLAB_DIR/ksctl.log" 2>&1 < /dev/null; grep -qz "$1" "$NETLAB_DIR/ksctl.log"; } # PATTERN COMMAND...
asks_first() { KSCTL_INTERACTIVE=1 says 'cannot reach 10.1.14.2;.*not confirmed' policy reserve G1 13h; }
# The clock moves only while there is a quorum, because a skip can cause an election.
eviction_ends() {
    local json
    json=$(netlab_api 1 /v1/evictions) || return
    json_test '.evictions[0] | .state == "done" and .cut_off.branches == ["10.1.14.2"]' <<< "$json" || ! clock_skip 3
}
has_one_key() { agent_json "$1" | json_test '.teks | length == 1'; }
names_cut_off_branch() {
    step "keys are renewed" run_normally && step "a new key is waiting" advance_to_renewal 2 &&
        step "every site has it" netlab_wait 40 keys_delivered && begin_failure && clock_skip 800 &&
        step "ksctl asks before it disconnects the branch" netlab_wait 40 asks_first &&
        step "a removal names the branch" says 'cannot reach 10.1.14.2;.*removed router until' branch remove 10.1.13.2 &&
        step "site 3 fetches the new key" netlab_wait 40 agent_has 3 '"registrations": [2-9]' &&
        step "the eviction ends without the branch" netlab_wait 60 eviction_ends &&
        step "--wait does not claim that access has ended there" says 'except at the branches' branch remove 10.1.13.2 --wait &&
        step "it still accepts the removed router" netlab_wait 5 reaches 2 &&
        step "site 3 deletes the active, the waiting and the expired key" netlab_wait 40 has_one_key 3
}

require "the programs share a clock" clock_skip_begin
for name in ${QUORATE_CASES:-${cases[*]}}; do outage_case "$name"; done
SITES+=(3)
[ -n "${QUORATE_CASES:-}" ] || outage_case cbc:branch:12 names_cut_off_branch
e2e_end
