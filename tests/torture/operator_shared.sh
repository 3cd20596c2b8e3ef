#!/usr/bin/env bash
# A random operator for two key servers that share a group. After each round of actions the link is restored.
# Sites 1 and 2 must then communicate within 300 s, and site 3 only if it is not evicted.
#   tests/torture/operator_shared.sh upstream|peer [SEED [ROUNDS]]      Needs root and QUORATE_BIN.
set -u
mode=${1:?expected upstream or peer} seed=${2:-1} rounds=${3:-5}
E2E=qos
. "$(dirname "$0")/../lib/e2e.sh"

link=up evicted_at=
add_to_group() { sed -i "s|short_lifetimes = true;|& $2|" "$NETLAB_DIR/ksd$1.conf"; }
start_ks() {
    netlab_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$1.conf"
    require "ks$1 is ready" netlab_wait 90 netlab_api "$1" /readyz
}
set_link() {
    local verb=add
    [ "$1" != "$link" ] || return 0
    [ "$1" = down ] || verb=del
    netlab_in wan ip rule $verb from 10.1.11.2 to 10.1.12.2 blackhole
    netlab_in wan ip rule $verb from 10.1.12.2 to 10.1.11.2 blackhole
    link=$1
}
generates_keys() { netlab_api "$1" /v1/groups/G1/upstream | json_test '.keys_made == "here"' > /dev/null; }
both_generate_keys() { generates_keys 1 && generates_keys 2; }
reaches() { netlab_in "h$1" ping -q -c 1 -W 1 "192.168.$((12 + $2)).10"; }
newest_key() { netlab_api "$1" /v1/groups/G1/policy | json_test -r '.teks | max_by(.remaining_s).spi'; }
converged() {
    same_value "$(newest_key 1)" "$(newest_key 2)" && netlab_registered 1 && netlab_registered 2 && reaches 1 2 || return 1
    if [ -n "$evicted_at" ]; then ! reaches 3 1 && ! reaches 3 2; else reaches 3 1; fi
}
# An upstream server learns of no eviction, so site 3 is evicted there and never uses the follower.
toggle_eviction() {
    [ "$mode" = peer ] || set -- 2
    if [ -n "$evicted_at" ]; then
        netlab_ksctl "$evicted_at" members admit G1 10.1.15.2 && evicted_at=
    else
        netlab_ksctl "$1" members remove G1 10.1.15.2 && evicted_at=$1
    fi
}
act() { # ACTION SERVER. A refusal, such as of a rekey on the follower, is a valid outcome.
    echo "# $1 at ks$2"
    case $1 in
    cut) set_link down; [ "$mode" != peer ] || netlab_wait 40 both_generate_keys ;;
    rekey) netlab_ksctl "$2" rekey G1 ;;
    replace) netlab_ksctl "$2" rekey G1 replace-now ;;
    follow) netlab_ksctl "$2" upstream follow G1 ;;
    lead) netlab_ksctl "$2" upstream lead G1 --left 2 ;;
    evict) toggle_eviction "$2" ;;
    restart) netlab_stop "ksd$2" KILL; start_ks "$2" ;;
    esac
}

export NETLAB_QUICK=1
netlab_up 3 2
netlab_psk > /dev/null
for n in 2 1; do
    NETLAB_CROWD=10.1.11.2 netlab_ksd_conf $n
    if [ "$mode" = peer ]; then
        add_to_group $n "coop = { priority = $n; refresh_s = 1; patience_s = 3; peers = ( { address = \"10.1.$((13 - n)).2\"; } ); };"
    elif [ $n = 1 ]; then
        add_to_group 1 'upstream = { servers = ( "10.1.12.2" ); };'
    else
        add_to_group 2 'replay = { window_ms = 0; };'
    fi
    start_ks $n
    netlab_gm_conf $n "10.1.$((10 + n)).2"
done
if [ "$mode" = peer ]; then netlab_gm_conf 3 10.1.11.2 10.1.12.2; else netlab_gm_conf 3 10.1.12.2; fi
for n in 1 2 3; do netlab_start_gm $n; done
require "the sites communicate" netlab_wait 60 converged

actions=(cut cut rekey rekey replace follow lead evict evict restart)
RANDOM=$seed
for ((round = 1; round <= rounds; round++)); do
    for _ in 1 2 3 4; do act "${actions[RANDOM % ${#actions[@]}]}" $((1 + RANDOM % 2)); done
    set_link up
    if [ "$mode" = upstream ] && generates_keys 1; then act follow 1; fi
    require "seed $seed, round $round converges" netlab_wait 300 converged
done
e2e_end
