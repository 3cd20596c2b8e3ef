#!/usr/bin/env bash
# Prints the xfrm backend's rule and chain counts and its cost per packet, without an agent and with 1, 10 and 256 ACL
# entries. QUORATE_BASELINE=FILE also measures that gm-agent.
# The cost is the instructions that an emulated CPU needs to forward an IPv4 UDP packet with 100 bytes of payload, without the hosts' work.
# An unprotected packet crosses one router and takes the guard's early exit. A protected one crosses both routers and the WAN router, and
# matches the last ACL entry. Counts vary by about 1%.
exec "$(dirname "$0")/../vm/run.sh" cost.sh
