#!/usr/bin/env bash
# Each key server of three in turn gets another address, in its file too, and is started again: the others find it, whatever its id, and it
# votes and serves. Members go on, and come to it once they are told.
set -u
E2E=qmv
. "$(dirname "$0")/../../lib/e2e.sh"

# move N HOST: from its present address to .HOST of its net.
move() {
    local n=$1 net ns old
    net=$(netlab_ks_net "$n") ns=$(netlab_ns "ks$1")
    old=$(ip -n "$ns" -o -4 address show dev wan0 | awk '{ sub("/.*", "", $4); print $4 }')
    netlab_stop "ksd$n"
    ip -n "$ns" address flush dev wan0
    ip -n "$ns" address add "$net.$2/24" dev wan0
    ip -n "$ns" route add default via "$net.1"
    sed -i "s/${old//./\\.}\"/$net.$2\"/g" "$NETLAB_DIR/ksd$n.conf"
    netlab_start "ksd$n" "ks$n" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$n.conf"
}
connected_at() { # SEEN_BY N HOST
    netlab_api "$1" /v1/cluster | json_test ".nodes[] | select(.address == \"$(netlab_ks_net "$2").$3\") | .connected"
}
ping_h1() { netlab_in h1 ping -q -c 3 -i 0.05 -W 1 192.168.14.10; }

e2e_start_three
for n in 3 2 1; do
    other=$((n % 3 + 1))
    begin=$SECONDS
    move $n 77
    check "ks$n has moved: ks$other finds it" netlab_wait 25 connected_at $other $n 77
    echo "# after $((SECONDS - begin)) s"
    check "it serves" netlab_wait 10 netlab_api $n /readyz
    check "ks$other says where it is" netlab_wait 5 e2e_log_at_least "ksd$other" "KS_MOVED: .* moved to $(netlab_ks_net $n).77:8481 from $(netlab_ks_net $n).2:8481" 1
    check "three vote" netlab_wait 10 netlab_voters $other 3
done
check "the three hold the same" netlab_wait 20 netlab_same 1 2 3
rekeyed() { netlab_ksctl 1 rekey G1 || netlab_ksctl 2 rekey G1 || netlab_ksctl 3 rekey G1; }
check "a rekey" netlab_wait 10 rekeyed
check "hosts answer each other" netlab_wait 10 ping_h1
netlab_gm_conf 1 10.1.21.77
netlab_stop gm1
netlab_start_gm 1
check "a member that is told the new address registers there" netlab_wait 30 netlab_registered 1
e2e_end
