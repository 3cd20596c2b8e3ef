#!/usr/bin/env bash
# The revocation matrix and the reference network, each with a mixed group and with a G-IKEv2 group.
# The four runs mostly wait, so they run concurrently.
set -u
tests=$(dirname "$0")/..
. "$tests/lib/check.sh"
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

declare -A pids
for run in {revocation,reference_network}-{mixed,gikev2}; do
    env "QUORATE_PROTOCOL=${run#*-}" "$tests"/e2e/*/"${run%-*}.sh" > "$logs/$run" 2>&1 &
    pids[$run]=$!
done
for run in "${!pids[@]}"; do
    check "$run" wait "${pids[$run]}"
    sed "s/^/# $run: /" "$logs/$run"
done
check_end
