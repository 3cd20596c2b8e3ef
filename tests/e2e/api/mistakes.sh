#!/usr/bin/env bash
# Makes the common mistakes of an enrolled site and a first third-party router, compares all diagnoses, and follows the printed remedy.
# mistakes/table.py lists the mistakes, and mistakes/oracle.py has the rules. All processes and files end with the script's namespaces.
# Usage: mistakes.sh [--verbose] [--expect-backend NAME] [ROW...]
set -u
root=$(realpath "$(dirname "$0")/../../..")
QUORATE_BIN=$(realpath "${QUORATE_BIN:-$root/build/dev/bin}")
export QUORATE_BIN PYTHONPATH=$root/tests/interop
exec unshare --net --pid --mount-proc --kill-child /usr/bin/python3 -uB "$root/tests/e2e/api/mistakes/oracle.py" "$@"
