#!/usr/bin/env bash
# Generated branch routers with the user backend encrypt what the ACL protects, and otherwise forward as they do without the agent.
# SEED is the first seed and ROUNDS the number of setups. tests/vm/guest/setups.sh covers what this kernel may lack.
set -u
E2E=qrs
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../lib/e2e.sh"
# shellcheck source=tests/lib/router_setups.sh
. "$root/tests/lib/router_setups.sh"

# The planted fault is "gm-agent open" on a router that must stay closed.
finds_planted_leak() {
    SETUPS_FORCE='state=boot acl=dual history=none churn=none' setup_draw 7
    SETUPS_PLANT=1 SETUPS_FAULTS=200 setup_check > "$NETLAB_DIR/planted"
    grep -q 'LEAK: cleartext' "$NETLAB_DIR/planted" && grep -q 'LEAK: forged' "$NETLAB_DIR/planted"
}

DIFFERENTIAL=$NETLAB_DIR/differential
require "the traffic tool compiles" gcc -std=gnu11 -O1 "$root/tests/vm/differential.c" -o "$DIFFERENTIAL"
require "the key server is ready" setups_begin
setups_run "${SEED:-1}" "${ROUNDS:-$((${QUORATE_LONG:-0} == 1 ? 440 : setups_on_host))}"
[ -n "${SEED:-}" ] || check "a planted leak is found" finds_planted_leak
e2e_end
