#!/usr/bin/env bash
# The reference network with 10,000 branches. It waits an hour for the scheduled rekey.
REFNET_BRANCHES=10000 REFNET_TEK_S=3600 exec "$(dirname "$0")/../e2e/cluster/reference_network.sh"
