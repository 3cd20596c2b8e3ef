# shellcheck shell=bash
# live_wan.sh - turns encryption on and off on a WAN in use, with the xfrm backend.
. /suite/sites.sh
. /suite/live_wan.sh

gap_limit_ms() { echo 2000; }

netlab_up 2 1
NETLAB_QUICK=1 gcm_group
live_wan xfrm
suite_end
