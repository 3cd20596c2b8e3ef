#!/usr/bin/env bash
# Key servers of different clusters share a group: a cluster of three, which is one peer, a single server, and one in another language. They announce
# their state to each other (docs/protocols/announcements.md), one of them makes the keys, and members read each other wherever they are registered.
# QUORATE_LONG=1: also a split, and a worse peer.
set -u
E2E=qan
. "$(dirname "$0")/../../lib/e2e.sh"

ours='{ addresses = ( "10.1.11.2", "10.1.12.2", "10.1.21.2" ); }'
single=10.1.22.2 other=10.1.23.2
coop() { # N PRIORITY PEERS: of the group in ksdN.conf
    sed -i "s|short_lifetimes = true;|&\n        coop = { priority = $2; refresh_s = 1; patience_s = 2; retries = 1; peers = ( $3 ); };|" "$NETLAB_DIR/ksd$1.conf"
}
eval "$(declare -f netlab_ksd_cluster_conf | sed '1s/netlab_ksd_cluster_conf/plain_cluster_conf/')"
netlab_ksd_cluster_conf() { # the first one's file says it for all
    plain_cluster_conf "$@"
    [ "$1" != 1 ] || coop 1 100 "{ address = \"$single\"; }, { address = \"$other\"; }"
}
announced() { netlab_api "$1" /v1/cluster | json_test ".announced[] | select($2)"; } # N FILTER
newest() { netlab_api "$1" /v1/groups/G1/policy | jq -r '.teks[-1].spi'; }
has_key() { netlab_api "$1" /v1/groups/G1/policy | json_test --arg spi "$2" '.teks[] | select(.spi == $spi)'; }
same_key() { has_key "$2" "$(newest "$1")"; }
read_each_other() { netlab_in h1 ping -q -c 1 -W 1 192.168.14.10; }
python_says() { grep -qi -- "$1" "$NETLAB_DIR/python.log"; }

NETLAB_QUICK=1
netlab_up 2 5
netlab_psk > /dev/null
netlab_ksd_conf 4
sed -i "s/10\.1\.14\.2/$single/" "$NETLAB_DIR/ksd4.conf"
coop 4 50 "$ours, { address = \"$other\"; }"
require "three form one cluster" netlab_cluster 3
require "which makes the keys, as nobody else is there" netlab_wait 30 announced 1 '.own_role == "primary"'
netlab_start ksd4 ks4 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd4.conf"
netlab_gm_conf 1 10.1.11.2 10.1.12.2
netlab_gm_conf 2 $single
for n in 1 2; do netlab_start_gm $n; done
for n in 1 2; do require "site $n is registered, each with its own" netlab_wait 30 netlab_registered $n; done
check "both sides have one key" netlab_wait 20 same_key 4 1
check "the two sites read each other" netlab_wait 20 read_each_other

# a better one comes and takes nothing over
netlab_start python ks5 /usr/bin/python3 "$root/tests/interop/coop_peer.py" --listen $other --peer 10.1.11.2,10.1.12.2,10.1.21.2 --peer $single \
    --psk "$(netlab_psk)" --priority 200 --refresh 1 --patience 2 --retries 1 --lifetime 7200
check "one in another language hears the primary, though it is better itself" netlab_wait 15 python_says 'role secondary of 10.1.11.2'
check "and has the key" netlab_wait 5 python_says "key $(newest 1)"
check "it is seen" netlab_wait 5 announced 1 '.address == "10.1.23.2" and .role == "secondary" and .priority == 200 and .status == "alive"'
check "with what is registered at the single server" netlab_wait 5 announced 1 '.address == "10.1.22.2" and .members == 1'
listed() { # N MEMBER KEY_SERVER: as ksctl shows it there
    netlab_ksctl "$1" show crypto gdoi ks members | grep -A 5 "^Group Member ID *: $2\$" | grep -q "Key Server ID *: $3, outside this cluster"
}
gm_address() { netlab_api "$1" /v1/groups/G1/members | jq -r '.members[0].identity'; }
check "and who that is" netlab_wait 15 listed 1 "$(gm_address 4)" $single
check "as that one knows the cluster's member" netlab_wait 15 listed 4 "$(gm_address 1)" 10.1.11.2
netlab_ksctl 1 show crypto gdoi ks coop | sed -n '/Announced/,$p'

# a new key, made at the primary, is told everywhere
netlab_start ping12 h1 ping -i 0.1 192.168.14.10
netlab_ksctl 1 rekey G1 > /dev/null
check "a rekey reaches the single server" netlab_wait 10 same_key 1 4

# the cluster's speaker dies: another one speaks for it, and it stays the peer that makes the keys
netlab_stop ksd1 KILL
speaks() { announced 2 '.own_role == "primary"' || announced 3 '.own_role == "primary"'; }
check "the cluster goes on as primary through another of its servers" netlab_wait 15 speaks
netlab_wait 5 e2e_answers ping12 10
netlab_stop ping12 INT
check "no ping was lost" e2e_each_answered ping12 10

# others are to make the keys, and the one that is asked does not speak with them: the best takes over, and its keys count
gives() { netlab_ksctl "$(announced 2 .afar > /dev/null && echo 2 || echo 3)" upstream follow G1; }
check "any server of the cluster gives the role away" gives
check "the better one of the others makes the keys" netlab_wait 15 python_says 'role primary'
theirs() { has_key 4 "$(sed -n 's/.*made key \(0x.*\)/\1/p' "$NETLAB_DIR/python.log" | tail -n 1 | tr a-f A-F)"; }
check "the single server tells them to its members" netlab_wait 10 theirs
check "and says whose they are" netlab_wait 10 announced 4 '.address == "10.1.23.2" and .makes_keys'

# the cluster dies, and who makes the keys
netlab_stop ksd2 KILL
netlab_stop ksd3 KILL
leads() { announced 4 '.own_role == "primary"'; }
if [ -z "${QUORATE_LONG:-}" ]; then
    netlab_stop python KILL
    check "the last one makes the keys when all others are dead" netlab_wait 30 leads
fi

# the two that are left cannot hear each other, so both make keys; then the worse one yields
if [ -n "${QUORATE_LONG:-}" ]; then
    yields() { announced 4 '.own_role == "secondary" and .address == "10.1.23.2" and .makes_keys'; }
    ip -n "$(netlab_ns wan)" link set ks5 down
    check "the single server makes its own keys" netlab_wait 20 leads
    ip -n "$(netlab_ns wan)" link set ks5 up
    check "and yields to the better one when that is back" netlab_wait 20 yields
    check "whose key its members have" netlab_wait 10 theirs
    netlab_stop python
    netlab_start python ks5 /usr/bin/python3 "$root/tests/interop/coop_peer.py" --listen $other --peer $single --psk "$(netlab_psk)" --priority 1 --refresh 1 \
        --patience 2 --retries 1 --lifetime 7200
    check "a worse one takes nothing over" netlab_wait 30 leads
    check "and is a secondary" netlab_wait 10 announced 4 '.role == "secondary" and .priority == 1'
fi
e2e_end
