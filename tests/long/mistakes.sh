#!/usr/bin/env bash
# Runs tests/e2e/api/mistakes.sh in a virtual machine, where the agents select the xfrm backend. It accepts the same arguments.
exec "$(dirname "$0")/../lib/vm_lab.sh" mistakes "$@"
