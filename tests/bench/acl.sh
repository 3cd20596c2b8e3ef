#!/usr/bin/env bash
# Prints the xfrm backend's rule and chain counts and its cost per packet, without an agent and with 1, 10 and 256 ACL
# entries. QUORATE_BASELINE=FILE also measures that gm-agent. See docs/plan/performance.md#cost-per-packet.
exec "$(dirname "$0")/../vm/run.sh" cost.sh
