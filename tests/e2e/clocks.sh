#!/usr/bin/env bash
# Key servers whose clocks are hours off: they found, join, start and connect all the same, and each says which clock is wrong and by how
# much; so do cluster status and /metrics. One that is off by years says so at once, and joins when its clock is right.
set -u
E2E=qck
. "$(dirname "$0")/../lib/e2e.sh"

gcc -std=gnu11 -shared -fPIC -O1 -Wall -Werror "$root/tests/lib/wall_offset.c" -o "$NETLAB_DIR/wall_offset.so" || exit 1
step() { python3 -c 'import struct, sys; open(sys.argv[1], "r+b").write(struct.pack("=q", int(sys.argv[2])))' "$NETLAB_DIR/ks$1.offset" "$2"; }
start() { # N ARGUMENT...: with that machine's clock
    local n=$1
    shift
    netlab_start "ksd$n" "ks$n" env WALL_OFFSET="$NETLAB_DIR/ks$n.offset" LD_PRELOAD="$NETLAB_DIR/wall_offset.so" \
        ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$n.conf" "$@"
}
joins() { # N: by a token, and votes
    start "$1" --join "$(netlab_ksctl 1 cluster token)"
    netlab_wait 30 netlab_api "$1" /readyz && netlab_wait 10 netlab_voters 1 "$1"
}
clock_of() { # SEEN_BY N: as cluster status shows it
    netlab_ksctl "$1" cluster status | awk -v at="$(netlab_ks_net "$2").2" '$2 == at { print $(NF - ($NF == "h" || $NF == "s" || $NF == "d")) }'
}
shows() { [ "$(clock_of "$1" "$2")" = "$3" ]; }
says() { e2e_log_at_least "ksd$1" "$2" 1; }
metric_near() { # SEEN_BY N SECONDS
    local id
    id=$(netlab_api "$1" /v1/cluster | jq -r ".nodes[] | select(.address == \"$(netlab_ks_net "$2").2\") | .node_id | ascii_downcase")
    netlab_api "$1" /metrics | awk -v want="$3" -v id="$id" 'index($1, "quorate_clock_ahead_seconds{node=\"" id) { ok = $2 > want - 5 && $2 < want + 5 } END { exit !ok }'
}

netlab_up 1 3
netlab_psk > /dev/null
for n in 1 2 3; do truncate -s 8 "$NETLAB_DIR/ks$n.offset"; netlab_ksd_cluster_conf $n; done
step 1 7200
start 1
check "a founder whose clock is two hours ahead" netlab_wait 30 netlab_founds 1
check "serves" netlab_wait 30 netlab_api 1 /readyz
check "a server with the right clock joins it" joins 2
check "with two, each names the other's" netlab_wait 15 says 1 'CLOCK_OFF: The clock of key server [0-9a-f]* at 10.1.12.2 is 2 h 0 min behind this key server'
step 3 -7200
check "a server whose clock is two hours behind joins, too" joins 3
check "the right one says whose clock is ahead" netlab_wait 15 says 2 'CLOCK_OFF: .* at 10.1.11.2 is 2 h 0 min ahead of'
check "and whose is behind" netlab_wait 15 says 2 'CLOCK_OFF: .* at 10.1.21.2 is 2 h 0 min behind'
check "the founder says that its own is wrong" netlab_wait 15 says 1 'CLOCK_OFF: The clock of this key server is 2 h 0 min ahead of the other key servers'
check "cluster status has both" netlab_wait 5 shows 2 1 +2:00
check "with their signs" netlab_wait 5 shows 2 3 -2:00
check "and the right one" netlab_wait 5 shows 1 2 right
check "/metrics, too" metric_near 2 1 7200
explains() { netlab_ksctl "$1" explain gm 10.1.13.2 > "$NETLAB_DIR/explain"; grep -Eq "$2" "$NETLAB_DIR/explain" || { cat "$NETLAB_DIR/explain"; return 1; }; }
check "explain names the one that is ahead" explains 2 '^Clocks of key servers +[?] +the clock of 10.1.11.2 is off by 7[12][0-9][0-9] s'
check "and the one that is behind" explains 2 '^Clocks of key servers +[?] +the clock of 10.1.21.2 is off by -7[12][0-9][0-9] s'
netlab_stop ksd2
step 2 -14400
start 2
check "one that starts with its clock hours behind its certificate serves" netlab_wait 30 netlab_api 2 /readyz
for n in 1 2 3; do step $n 0; done
for n in 1 3; do check "ks$n: clocks are right again" netlab_wait 20 says $n CLOCK_RIGHT; done
check "cluster status agrees" netlab_wait 15 shows 1 3 right
check "nobody was refused for a clock" bash -c "! grep -hE 'PEER_REFUSED|JOIN_REFUSED|JOIN_FAILED|expired' $NETLAB_DIR/ksd?.log"

# A member tells its clock, too.
truncate -s 8 "$NETLAB_DIR/gm1.offset"
python3 -c 'import struct, sys; open(sys.argv[1], "r+b").write(struct.pack("=q", 7230))' "$NETLAB_DIR/gm1.offset"
netlab_gm_conf 1 10.1.11.2
netlab_start gm1 gm1 env WALL_OFFSET="$NETLAB_DIR/gm1.offset" LD_PRELOAD="$NETLAB_DIR/wall_offset.so" \
    ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf"
check "a member whose clock is two hours ahead registers" netlab_wait 30 netlab_registered 1
member_shown() { netlab_ksctl 1 show crypto gdoi ks members | grep -q "Clock  *: 2:00 h ahead of the key server's"; }
check "the key servers show it" netlab_wait 60 member_shown
check "explain names it there" explains 1 '^Clock +FAILS +the member.s clock is off by 72[0-9][0-9] s'
member_counted() { netlab_api 2 /metrics | grep -q '^quorate_members_clock_off 1$'; }
check "/metrics counts it" netlab_wait 15 member_counted
netlab_stop gm1

# Years: its certificate is over when it comes.
netlab_stop ksd3
gone=$(netlab_api 1 /v1/cluster | jq -r '.nodes[] | select(.address == "10.1.21.2") | .node_id')
check "ks3 is replaced" netlab_wait 10 netlab_ksctl 1 cluster remove "$gone"
rm -rf "$NETLAB_DIR/ks3.data" "$NETLAB_DIR/ks3.key" "$NETLAB_DIR/ksd3.log"
mkdir "$NETLAB_DIR/ks3.data"
step 3 $((3 * 365 * 86400))
start 3 --join "$(netlab_ksctl 1 cluster token)"
check "a newcomer that is three years ahead says so" netlab_wait 15 says 3 'CLOCK_OFF: The clock of this key server is more than 109[0-9] days'
netlab_wait 10 bash -c "! kill -0 $(cat "$NETLAB_DIR/ksd3.pid")"
step 3 0
start 3
check "its clock is set: it serves, without another token" netlab_wait 30 netlab_api 3 /readyz
check "and votes" netlab_wait 15 netlab_voters 1 3
netlab_stop ksd3
step 3 $((20 * 365 * 86400))
start 3
check "started years ahead, it ends, and says that its clock is why" netlab_wait 15 says 3 "STOPPED: ksd stopped: the node certificate has expired by the local clock .204"
e2e_end
