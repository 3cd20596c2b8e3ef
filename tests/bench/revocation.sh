#!/usr/bin/env bash
# How long a removed router stays in a group on three key servers with default timers, in each direction, and what the others lose.
#   tests/bench/revocation.sh [SIZES] [CASES]      default: "2 1000" "gdoi gcm multicast gikev2 offline"
# SIZES count the members that remain: two routers with a data path, and agents without one (tests/torture/agent_crowd.c).
# The last case is the baseline of the ratios. In "offline" one more member is unreachable, and was in contact until then.
# Prints figures and asserts nothing about time. Needs root.
# Times start at "members remove". The agents' keys are sampled every 100 ms.
set -eu
cd "$(dirname "$(readlink -f "$0")")/../.."
sizes=${1:-2 1000} cases=${2:-gdoi gcm multicast gikev2 offline}
if [ -z "${QUORATE_BIN:-}" ]; then
    PATH=$(deploy/toolchain)
    cmake --preset bench > /dev/null
    ninja -C build/bench ksd ksctl gm-agent agent_crowd > /dev/null
    export QUORATE_BIN=$PWD/build/bench/bin
fi
E2E=qbr NETLAB_CROWD=10.1.128.0/17
. tests/lib/e2e.sh
export NETLAB NETLAB_DIR NETLAB_BIN PYTHONPATH=$PWD/tests/lib:$PWD/tests/torture
servers=(10.1.11.2 10.1.12.2 10.1.21.2)

eval "original_$(declare -f netlab_ksd_conf)"
netlab_ksd_conf() {
    original_netlab_ksd_conf "$1" "$([ "$variant" = gcm ] && echo aes256-gcm16 || echo aes256-sha256)"
    sed -i 's/members = [[(]/& "10.1.17.2",/' "$NETLAB_DIR/ksd$1.conf"
    case $variant in
    multicast) sed -i 's|rekey = {|& transport = "multicast"; address = "239.1.1.1";|' "$NETLAB_DIR/ksd$1.conf" ;;
    gikev2) sed -i 's/identity = 3333;/& protocol = "gikev2";/' "$NETLAB_DIR/ksd$1.conf" ;;
    esac
}

start_crowd() { # COUNT
    local i psk
    psk=$(cat "$NETLAB_DIR/psk")
    sed -i 's/backend = "user";[^}]*/backend = "none"; /' "$NETLAB_DIR/gm4.conf"
    for ((i = 0; i <= $1; i++)); do echo "10.1.$((128 + i / 250)).$((i % 250 + 1)),$psk"; done > "$NETLAB_DIR/crowd.csv"
    netlab_start crowd gm4 "$NETLAB_BIN/../tests/agent_crowd" "$NETLAB_DIR/gm4.conf" "$NETLAB_DIR/crowd.csv" --watch
}

measure() { # SIZE. Sites 1 and 2 remain, site 3 is removed, site 4 has the crowd, and site 5 goes offline.
    local n members=$(($1 + 1))
    require "three key servers form a cluster" netlab_cluster 3
    for n in 1 2 3 4 5; do
        netlab_gm_conf $n "${servers[n % 3]}" "${servers[(n + 1) % 3]}" "${servers[(n + 2) % 3]}"
        [ "$variant" != gikev2 ] || echo 'protocol = "gikev2";' >> "$NETLAB_DIR/gm$n.conf"
    done
    for n in 1 2 3; do netlab_start_gm $n; done
    [ "$1" = 2 ] || start_crowd $(($1 - 2))
    [ "$variant" != offline ] || { netlab_start_gm 5 && members=$((members + 1)); }
    check "$variant, $1 members" python3 -B -u tests/bench/revocation.py measure "$variant" "$1" "$members"
    for n in crowd gm1 gm2 gm3 gm5 ksd1 ksd2 ksd3; do netlab_stop $n; done
    rm -rf "$NETLAB_DIR"/ks[123].{data,key} "$NETLAB_DIR/crowd.log"
}

netlab_up 5 3
netlab_crowd 4
e2e_one_lan ks1 ks2 ks3 gm1 gm2 gm3 gm4 gm5
ip -n "$(netlab_ns wan)" route replace "$NETLAB_CROWD" via 10.1.16.2
netlab_psk > /dev/null
python3 -B tests/bench/cluster.py machine
for size in $sizes; do
    for variant in $cases; do measure "$size"; done
done
python3 -B tests/bench/revocation.py table
e2e_end
