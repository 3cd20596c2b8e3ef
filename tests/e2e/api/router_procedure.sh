#!/usr/bin/env bash
# Follows docs/cisco/routers.md from the policy of a new installation, while two enrolled sites exchange traffic. Then removes a branch.
set -u
root=$(realpath "$(dirname "$0")/../../..")
QUORATE_BIN=$(realpath "${QUORATE_BIN:-$root/build/dev/bin}")
export QUORATE_BIN PYTHONPATH=$root/tests/interop
exec unshare --net --pid --mount-proc --kill-child /usr/bin/python3 -uB "$root/tests/e2e/api/mistakes/router_procedure.py" "$@"
