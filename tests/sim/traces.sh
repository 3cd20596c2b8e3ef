#!/usr/bin/env bash
# traces.sh DIRECTORY [COUNT] - records COUNT traces (default 1,000) of the product simulator, from all of its modes.
# To show that a change preserves behaviour, record before and after it, and compare the directories with diff -r.
# A trace has every log message, and ends with a digest of the time and content of every datagram, peer message and disk write.
# QUORATE_SIM names the simulator, as for tests/sim/run.
set -euo pipefail
directory=${1:?usage: traces.sh DIRECTORY [COUNT]}
count=${2:-1000}
modes=(chaos operator edits gikev2 revocation one-cluster outage paths wan conversion)
run=$(dirname "$0")/run

# Removes what depends on the host: wall-clock times, running times and the name of the temporary directory.
normalize() {
    sed -E 's/^[A-Z][a-z]{2} [ 0-9]{2} [0-9:.]{12}: //; s/seeds in [0-9.]+ s/seeds/; s/quorate-sim-[A-Za-z0-9]{6}/quorate-sim/g'
}

mkdir -p "$directory"
failed=0
for ((i = 0; i < count; i++)); do
    mode=${modes[i % ${#modes[@]}]}
    seed=$((i / ${#modes[@]} + 1))
    options=(--seed "$seed" --trace)
    [ "$mode" = chaos ] || options+=("--$mode")
    "$run" "${options[@]}" 2>&1 | normalize > "$directory/$mode-$seed" || { echo "failed: ${options[*]}"; failed=1; }
done
exit $failed
