#!/usr/bin/env bash
# Runs tests/e2e/api/router_procedure.sh in a virtual machine, where the agents select the xfrm backend.
exec "$(dirname "$0")/../lib/vm_lab.sh" router_procedure "$@"
