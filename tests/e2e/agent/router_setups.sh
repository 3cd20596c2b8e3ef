#!/usr/bin/env bash
# Generated branch routers with the user backend encrypt what the ACL protects, and otherwise forward as they do without the agent.
# Their reported health agrees with what happens to the protected flows.
# SEED is the first seed and ROUNDS the number of setups. tests/vm/guest/setups.sh covers what this kernel may lack.
set -u
E2E=qrs
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
# shellcheck source=tests/lib/router_setups.sh
. "$root/tests/lib/router_setups.sh"

# The planted fault is "gm-agent open" on a router that must stay closed.
finds_planted_leak() {
    SETUPS_FORCE='state=boot acl=dual history=none churn=none' setup_draw 7
    SETUPS_PLANT=1 SETUPS_FAULTS=200 setup_check > "$NETLAB_DIR/planted"
    grep -q 'LEAK: cleartext' "$NETLAB_DIR/planted" && grep -q 'LEAK: forged' "$NETLAB_DIR/planted"
}

# A setup mostly waits for status reports, so several labs share the seeds. Each prints its checks and saves its counts.
labs=3
run_lab() { # NUMBER: runs in a subshell.
    NETLAB+=-$1 NETLAB_DIR+=/$1
    trap netlab_down EXIT
    mkdir "$NETLAB_DIR" && setups_begin || exit
    for seed in "${seeds[@]}"; do
        if mkdir "$NETLAB_DIR/../seed-$seed" 2> /dev/null; then setups_run "$seed"; fi
    done
    [ "$1" != 1 ] || [ -n "${SEED:-}" ] || check "a planted leak is found" finds_planted_leak
    for name in "${!tally[@]}"; do echo "${tally[$name]} $name"; done > "$NETLAB_DIR/tally"
    echo "$passed $failed" > "$NETLAB_DIR/result"
}
collect_lab() { # NUMBER
    local number name log lab_passed lab_failed
    for log in "$NETLAB_DIR/$1"/*.log; do mv "$log" "$NETLAB_DIR/lab$1-${log##*/}"; done
    read -r lab_passed lab_failed < "$NETLAB_DIR/$1/result" || return
    passed=$((passed + lab_passed)) failed=$((failed + lab_failed))
    while read -r number name; do add_to_tally "$name" "$number"; done < "$NETLAB_DIR/$1/tally"
}

DIFFERENTIAL=$NETLAB_DIR/differential
require "the traffic tool compiles" gcc -O1 "$root/tests/vm/differential.c" -o "$DIFFERENTIAL"
rounds=${ROUNDS:-$((${QUORATE_LONG:-0} == 1 ? 440 : setups_on_host))}
mapfile -t seeds < <(seq $((${SEED:-1} + rounds - 1)) -1 "${SEED:-1}") # The last pinned setups wait longest.
((labs <= ${#seeds[@]})) || labs=${#seeds[@]}
for ((lab = 1; lab <= labs; lab++)); do
    passed=0 run_lab $lab &
    echo $! > "$NETLAB_DIR/lab$lab.pid"
done
wait
rm "$NETLAB_DIR"/lab*.pid
for ((lab = 1; lab <= labs; lab++)); do check "lab $lab ran to its end" collect_lab $lab; done
for seed in "${seeds[@]}"; do setup_draw "$seed"; done # This records the values that the labs drew.
setups_summarize
e2e_end
