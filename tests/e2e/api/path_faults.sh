#!/usr/bin/env bash
# Plants faults in the WAN between four enrolled sites, and compares the status with the table in path_faults/table.py.
# Usage: path_faults.sh [--default-timers] [--expect-backend NAME] [ROW...]
set -u
root=$(realpath "$(dirname "$0")/../../..")
QUORATE_BIN=$(realpath "${QUORATE_BIN:-$root/build/dev/bin}")
export QUORATE_BIN PYTHONPATH=$root/tests/e2e/api/mistakes
exec unshare --net --pid --mount-proc --kill-child /usr/bin/python3 -uB "$root/tests/e2e/api/path_faults/table.py" "$@"
