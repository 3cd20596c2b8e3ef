# shellcheck shell=bash
# Generated branch routers with the xfrm backend, mixed pairs, VRFs, 802.1Q, routed multicast and flowtables.
# SEED is the first seed and ROUNDS the number of setups.
# shellcheck source=tests/vm/guest/sites.sh
. /suite/sites.sh
AUTO_MAY_SELECT_USER=1
# shellcheck source=tests/lib/router_setups.sh
. /suite/router_setups.sh
DIFFERENTIAL=differential
SETUPS_KERNEL=1
SETUPS_PACE_MS=20
CHECK_LOG_BYTES=20000

modprobe br_netfilter
ln -s /proc/self/fd/0 /dev/stdin # "nft -j" opens it.
check "the key server is ready" setups_begin
mapfile -t seeds < <(seq "${SEED:-1}" $((${SEED:-1} + ${ROUNDS:-$((QUORATE_LONG == 1 ? 60 : setups_in_vm))} - 1)))
[ "$failed" != 0 ] || { setups_run "${seeds[@]}"; setups_summarize; }
suite_end
