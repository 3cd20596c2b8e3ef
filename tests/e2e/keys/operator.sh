#!/usr/bin/env bash
# An operator does what he likes, and nothing is lost but what the answers to his acts said. First what found faults before
# (tests/torture/sequences), then one seed of tests/torture/operator.sh, 30 acts each; QUORATE_LONG=1: for an hour, 60 acts each with time
# between them, beginning with a seed of the day. What finds a fault is left in build/operator/SEED: the sequence, which
# tests/torture/operator.sh --shrink makes shorter, and all logs.
set -u
here=$(dirname "$(readlink -f "$0")")
. "$here/../../lib/check.sh"

if [ "${QUORATE_LONG:-}" = 1 ]; then
    seed=$(date +%Y%m%d)00 acts=60 pauses=20 end=$((SECONDS + 3600))
else
    seed=1 acts=30 pauses=3 end=0
fi
export QUORATE_BIN=${QUORATE_BIN:-$here/../../../build/dev/bin}
for sequence in "$here"/../../torture/sequences/*; do
    name=$(basename "$sequence")
    check "the operator again: $name" "$here/../../torture/operator.sh" --replay "$sequence" --keep "$here/../../../build/operator/$name"
done
last=$seed # A long run goes on until its time is up.
while [ "$seed" -le $last ] || [ $SECONDS -lt $end ]; do
    check "an operator with seed $seed" "$here/../../torture/operator.sh" --seed "$seed" --acts $acts --pauses $pauses \
        --keep "$here/../../../build/operator/$seed"
    seed=$((seed + 1))
done
check_end
