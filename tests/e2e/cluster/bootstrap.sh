#!/usr/bin/env bash
# Symmetric bootstrap and DNS names, with a real DNS server: bad settings, moves, a DNS outage, a clone, lost
# volumes, and the move of a cluster from addresses to names. QUORATE_LONG=1 adds bootstraps under repeated SIGKILL.
set -u
[ -n "${BOOTSTRAP_INSIDE:-}" ] || BOOTSTRAP_INSIDE=1 exec unshare -m bash "$0"
mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns || exit 1
E2E=qbs
. "$(dirname "$0")/../../lib/e2e.sh"

# configure N: every server gets the same file, except for its name and paths.
configure() {
    netlab_ksd_conf 1
    sed "s/10\.1\.11\.2/0.0.0.0/; s/ks1\./ks$1./" "$NETLAB_DIR/ksd1.conf" > "$NETLAB_DIR/named$1.conf"
    cat >> "$NETLAB_DIR/named$1.conf" << CONF
cluster = {
    listen = "0.0.0.0";
    advertise = "${NAME:-ks$1.test}";
    peers = "${PEERS:-ks3.test,ks1.test,ks2.test}";
    bootstrap_secret_file = "$NETLAB_DIR/${SECRET:-secret}";
    token_file = "$NETLAB_DIR/token$1";
    minority_serve_s = 0; # Ready then implies quorum.
};
CONF
    chmod 600 "$NETLAB_DIR/named$1.conf"
}
start() {
    local n
    for n; do
        configure "$n"
        netlab_start "ksd$n" "ks$n" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/named$n.conf"
    done
}
stop() { local n; for n; do netlab_stop "ksd$n" "${SIGNAL:-TERM}"; done; }
wipe() { local n; SIGNAL=KILL stop "$@"; for n; do rm -rf "$NETLAB_DIR/ks$n.data"; done; }

# publish HOST_PART N...: DNS knows these servers. Each name also has an address where nothing listens.
publish() {
    local n records=()
    for n in "${@:2}"; do
        records+=("--host-record=ks$n.test,$(netlab_ks_net "$n").$1" "--host-record=ks$n.test,$(netlab_ks_net "$n").1")
    done
    netlab_stop dns
    netlab_start dns gm2 dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/test/ "${records[@]}"
    netlab_wait 10 netlab_in ks4 getent ahostsv4 "ks$2.test"
}
move_all() { # HOST_PART
    local n net
    for n in 1 2 3; do
        net=$(netlab_ks_net "$n")
        netlab_in "ks$n" sh -c "ip address flush dev wan0; ip address add $net.$1/24 dev wan0; ip route add default via $net.1"
    done
    publish "$1" 1 2 3
}

logs() { netlab_wait 20 grep -Eq "$2" "$NETLAB_DIR/ksd$1.log"; }
prints() { "${@:2}" 2>&1 | grep -Eq "$1"; }
waits() { netlab_wait 20 prints "$2" netlab_ksctl "$1" show readyz; }
ready() { local n; for n; do netlab_wait 30 netlab_api "$n" /readyz || return 1; done; }
cluster_has() { netlab_api "$1" /v1/cluster | json_test "$2" | grep -q true; }
formed() {
    ready 1 2 3 && netlab_wait 20 netlab_voters 1 3 && netlab_wait 20 netlab_same 1 2 3 &&
        netlab_wait 20 cluster_has 1 '[.nodes[].host] | sort == ["ks1.test", "ks2.test", "ks3.test"]'
}
node_id() { cat "$NETLAB_DIR/ks$1.data/node.id"; }
volume_hash() { tar -C "$NETLAB_DIR/ks$1.data" -cf - . 2> /dev/null | sha256sum; }
# stays_unready N: for longer than the startup delay and several elections.
stays_unready() { ! NETLAB_PATIENCE=1 netlab_wait 6 netlab_api "$1" /readyz; }

netlab_up 2 4
netlab_psk > /dev/null
printf 'nameserver 10.1.14.2\noptions timeout:4 attempts:1\n' > "$NETLAB_DIR/resolv.conf"
require "the test has its own resolver" mount --bind "$NETLAB_DIR/resolv.conf" /etc/resolv.conf
# glibc keeps the name server's address in each thread's resolver state, which a caller of getaddrinfo cannot free.
echo leak:__res_context_send > "$NETLAB_DIR/lsan.supp"
export LSAN_OPTIONS=suppressions=$NETLAB_DIR/lsan.supp
openssl rand -hex 32 > "$NETLAB_DIR/secret"
openssl rand -hex 32 > "$NETLAB_DIR/other-secret"

require "DNS answers" publish 2 1 2
start 3 2 1
check "ksd -t names an unresolvable peer" prints 'Cannot resolve.*ks3.test' netlab_in ks1 "$NETLAB_BIN/ksd" -t -c "$NETLAB_DIR/named1.conf"
check "two of three servers wait for the third" waits 1 'ks3.test cannot be resolved'
check "a server waits for its own name" waits 3 'cannot resolve cluster.advertise ks3.test'
check "a waiting server is live" netlab_wait 5 netlab_api 1 /livez
check "cluster init is refused" prints 'cluster.peers' netlab_ksctl 1 cluster init
stop 2
SECRET=other-secret start 2
publish 2 1 2 3
check "a wrong secret is logged by the peers" logs 3 'ks2.test .* different bootstrap secret'
check "and by the server that has it" logs 2 'ks1.test .* different bootstrap secret'
stop 2
PEERS=ks1.test,ks2.test start 2
check "a different list is logged" logs 1 'ks2.test .* different cluster.peers'
stop 2
start 2
require "with the settings corrected, one cluster forms" formed
for n in 1 2 3; do check "server $n counts towards the quorum" netlab_wait 10 netlab_ksctl $n show voting; done
netlab_gm_conf 1 "$(netlab_ks_net 3).2"
netlab_start_gm 1
check "a member registers" netlab_wait 30 netlab_registered 1
netlab_stop gm1

SIGNAL=KILL stop 1 2 3
before=$(volume_hash 1)
PEERS=ks2.test,ks3.test configure 1
check "a list without this server stops the start" prints 'does not list this server' netlab_in ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/named1.conf"
check "and leaves the volume unchanged" test "$before" = "$(volume_hash 1)"
move_all 7
SECRET=deleted start 2 3
check "two servers regain quorum at new addresses, without the secret" ready 2 3
start 1
require "the third follows" formed
check "the new addresses are committed" netlab_wait 10 cluster_has 1 'all(.nodes[]; .cluster_endpoint | endswith(".7:8481"))'

stop 1 2 3
kill -STOP "$(cat "$NETLAB_DIR/dns.pid")"
start 1 2 3
check "the cluster restarts while DNS times out" formed
kill -CONT "$(cat "$NETLAB_DIR/dns.pid")"

# The lowest node ID dials its peers, so its clone connects at once.
read -r original second third < <(for n in 1 2 3; do echo "$(node_id "$n") $n"; done | sort | cut -d' ' -f2 | xargs)
stop "$second" "$third" "$original"
cp -a "$NETLAB_DIR/ks$original.data" "$NETLAB_DIR/ks4.data"
cp -a "$NETLAB_DIR/ks$original.key" "$NETLAB_DIR/ks4.key"
NAME=ks$original.test start 4
start "$second"
check "a clone notices that its name leads elsewhere" logs 4 NAME_ELSEWHERE
check "it reaches a server that cannot see the original" netlab_wait 20 cluster_has "$second" 'any(.nodes[]; .connected and (.self | not))'
check "the two form no quorum" stays_unready "$second"
stop 4
start "$original" "$third"
require "the original returns" formed
check "and reconnects to both peers" netlab_wait 10 cluster_has "$original" 'all(.nodes[]; .self or .connected)'
NAME=ks$original.test start 4
check "a clone next to its original is refused" logs 4 KS_TWIN
stop 4

lost=$(node_id 1)
wipe 1
start 1
check "the secret does not readmit a server that lost its volume" waits 1 'needs a join token'
check "the lost node is removed" netlab_wait 20 netlab_ksctl 2 cluster remove "$lost"
netlab_ksctl 2 cluster token > "$NETLAB_DIR/token1"
require "a token file replaces it" formed
lost=$(node_id 3)
wipe 3
start 3
waits 3 'needs a join token'
check "cluster join reports an unresolvable name" prints 'cannot resolve typo.test' netlab_ksctl 3 cluster join typo.test token
check "cluster join accepts a name" netlab_ksctl 3 cluster join ks2.test "$(netlab_ksctl 2 cluster token)"
check "status names the lost server, which was not removed first" netlab_wait 20 prints "cluster remove $lost" netlab_ksctl 2 status
check "its successor does not count towards the quorum yet" netlab_wait 20 prints 'replaces is still in the cluster' netlab_ksctl 3 show voting
check "and has no vote, which would raise the quorum" netlab_voters 2 3
netlab_wait 20 netlab_ksctl 2 cluster remove "$lost"
require "the removal completes the replacement" formed
check "the successor now counts" netlab_wait 10 netlab_ksctl 3 show voting
check "status lists three servers again" netlab_wait 10 prints '3 of 3 reachable' netlab_ksctl 2 status

rm "$NETLAB_DIR/token1"
stop 3
wipe 1 2
start 1 2
check "two empty servers wait for an unreachable survivor" waits 1 'ks3.test does not answer'
start 3
check "and form no cluster next to a reachable one" waits 1 'ks3.test already has a cluster'
check "only one cluster was ever created" test "$(cat "$NETLAB_DIR"/ksd?.log | grep -c 'BOOTSTRAP_COMPLETE.*created')" = 1

for ((round = 1; round <= ${QUORATE_LONG:-0} * 12; round++)); do
    wipe 1 2 3
    start 1 2 3
    files=(bootstrap.roster data.key cluster.crt bootstrap.pledge peers cluster.crt)
    victim=$((round % 6 < 3 ? 1 : 2)) deadline=$((SECONDS + 30))
    until [ -e "$NETLAB_DIR/ks$victim.data/${files[round % 6]}" ] || ((SECONDS > deadline)); do :; done
    kill -KILL "$(< "$NETLAB_DIR/ksd$victim.pid")"
    if ((round > 6)); then victims=(1 2 3); else victims=("$victim"); fi
    SIGNAL=KILL stop "${victims[@]}"
    start "${victims[@]}"
    require "the bootstrap survives SIGKILL of ${victims[*]} after ks$victim wrote ${files[round % 6]}" formed
done

wipe 1 2 3
move_all 2
require "a cluster forms by address" netlab_cluster 3
identities=$(node_id 1; node_id 2; node_id 3)
for n in 1 2 3; do
    stop "$n"
    start "$n"
    check "ks$n restarts with a name" ready 1 2 3
done
require "the names are committed" formed
stop 1 2 3
move_all 9
start 1 2 3
check "that cluster returns at new addresses" formed
check "with the same nodes" test "$identities" = "$(node_id 1; node_id 2; node_id 3)"
e2e_end
