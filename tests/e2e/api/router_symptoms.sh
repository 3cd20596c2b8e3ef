#!/usr/bin/env bash
# Gives scripted third-party routers faults and generated operator actions. Each symptom must appear when it is true and stay until it is cured,
# no diagnosis may guess a dialect setting, and no agent may raise an alarm. The cures for dialects come from docs/cisco/routers.md.
# Usage: [SEED=NUMBER] router_symptoms.sh [ROW...]
set -u
root=$(realpath "$(dirname "$0")/../../..")
QUORATE_BIN=$(realpath "${QUORATE_BIN:-$root/build/dev/bin}")
export QUORATE_BIN PYTHONPATH=$root/tests/e2e/api/mistakes:$root/tests/interop
exec unshare --net --pid --mount-proc --kill-child /usr/bin/python3 -uB "$root/tests/e2e/api/router_symptoms/oracle.py" "$@"
