#!/usr/bin/env bash
# Runs tests/e2e/api/path_faults.sh with the xfrm backend and the default timers. It accepts the names of rows.
exec "$(dirname "$0")/../lib/vm_lab.sh" path_faults --default-timers "$@"
