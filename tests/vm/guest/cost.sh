# shellcheck shell=bash
# cost.sh - the size of the ruleset and the cost of forwarding a packet with the xfrm backend, by ACL size.
# tests/bench/acl.sh starts it. It asserts nothing about time.
. /suite/lib.sh # Each measurement starts from a clean kernel, which an enrolled agent does not leave.
declare -A cost

modprobe -q aesni_intel
netlab_up 2 1
netlab_psk > /dev/null
for i in 1 2; do netlab_gm_conf "$i" 10.1.11.2 && use_xfrm "$i"; done
start_gm() { netlab_start "gm$1" "gm$1" "$agent" -c "$NETLAB_DIR/gm$1.conf"; }

# Packets go to an Ethernet address that nobody has, so receiving them costs almost nothing.
sink() { at "$1" "neigh add $3 dev $2 lladdr 02:00:00:00:00:99"; } # NAMESPACE DEVICE ADDRESS
sink h1 eth0 192.168.13.99
sink gm1 lan0 192.168.13.99
sink gm1 wan0 10.1.13.99
sink gm2 lan0 192.168.14.99
sender_ns=$(netlab_in h1 send_cost 192.168.13.99)

ratio() { awk -v a="$1" -v b="$2" 'BEGIN { printf "%.2f", a / b }'; }
# shellcheck disable=SC2016 # The fields are for awk.
transmitted() { netlab_in "$1" awk -v device="$2:" '$1 == device { print $11 }' /proc/net/dev; }
measure_path() { # ENTRIES NAME SENDER ADDRESS LAST_ROUTER DEVICE
    local before ns
    before=$(transmitted "$5" "$6")
    ns=$(($(netlab_in "$3" send_cost "$4") - sender_ns))
    cost[$1$2]=$ns
    printf '    %-16s %6d ns' "$2" "$ns"
    [ "$1" = 0 ] || printf ', %s of no agent, %s of one entry' "$(ratio "$ns" "${cost[0$2]}")" "$(ratio "$ns" "${cost[1$2]}")"
    echo
    (($(transmitted "$5" "$6") - before >= 400)) || check "$2: all packets were forwarded" false
}
measure() { # ENTRIES
    check "the sites reach each other" netlab_wait 10 pings 1 2
    echo "$agent, $1 entries: $(nft_objects 1 rule) rules in $(nft_objects 1 chain) chains"
    measure_path "$1" 'unprotected out' h1 10.1.13.99 gm1 wan0
    measure_path "$1" 'unprotected in' wan 192.168.13.99 gm1 lan0
    measure_path "$1" 'between sites' h1 192.168.14.99 gm2 lan0
}

agent='no agent'
measure 0
for agent in gm-agent gm-agent-baseline; do
    command -v "$agent" > /dev/null || continue
    for entries in 1 10 256; do
        gcm_group
        mixed_acl $((entries - 1))
        start_all 1 2
        measure "$entries"
        for name in gm1 gm2 ksd1; do netlab_stop "$name"; done
        rm -r "$NETLAB_DIR"/ks1.data/* "$NETLAB_DIR"/gm?.log
    done
done
suite_end
