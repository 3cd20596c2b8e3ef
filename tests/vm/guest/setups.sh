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

# Only some kernels refuse these connections, so this setup is not drawn. Marked connections must still work.
reports_refused_connections() {
    local forced=(backends=user-user lan=bridge listener=lan0 switch=netfilter snat=into queues=classes routing=single acl=ipv4 state=running
        {vrf,history,event,multicast,nat,line,drops,disturb-1,disturb-2,links,daemon,transit,hub,forwarding,narrow,unlisted,shared,addressing,names,site-address}"=none")
    local pinned_in_vm=()
    SETUPS_FORCE=${forced[*]} setup_draw 19
    SETUPS_FLOWS='host-*|class-*|translated*' setup_check && [ -n "${tally[setups with flows that failed closed, cause bridge]:-}" ]
}

modprobe br_netfilter
ln -s /proc/self/fd/0 /dev/stdin # "nft -j" opens it.
check "the key server is ready" setups_begin
mapfile -t seeds < <(seq "${SEED:-1}" $((${SEED:-1} + ${ROUNDS:-$((QUORATE_LONG == 1 ? 60 : setups_in_vm))} - 1)))
[ "$failed" != 0 ] || { setups_run "${seeds[@]}"; setups_summarize; }
[ -n "${SEED:-}" ] || check "connections that another program's packet socket keeps out of the queue are reported" reports_refused_connections
suite_end
