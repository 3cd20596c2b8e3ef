#!/usr/bin/env bash
# Key servers whose clocks are hours off: they found, join, start and connect all the same, and each says which clock is wrong and by how
# much; so do cluster status and /metrics. One that is off by years says so at once, and serves.
# Then a single server: wrong clocks leave no trace in certificates, tokens or the audit log, and HTTPS follows the CA.
set -u
E2E=qck
. "$(dirname "$0")/../../lib/e2e.sh"

gcc -shared -fPIC -O1 -Wall -Werror "$root/tests/lib/wall_offset.c" -o "$NETLAB_DIR/wall_offset.so" || exit 1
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
check "explain names it there" explains 1 '^Clock +FAILS +its clock is 12[01] min ahead'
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
check "it serves" netlab_wait 30 netlab_api 3 /readyz
check "and votes" netlab_wait 15 netlab_voters 1 3
is_now() { netlab_api "$1" "$2" | json_test "$3"' | sub("\\.[0-9]+"; "") | fromdate - now | fabs < 600' > /dev/null; } # N PATH FIELD
check "it uses the majority's date" netlab_wait 10 is_now 3 /v1/groups/G1/policy .now
for n in 1 2 3; do netlab_stop ksd$n; done

# Overwriting the boot ID in the clock mark makes the next start a reboot.
power_cycle() { printf x | dd of="$NETLAB_DIR/ks$1.data/clock" bs=1 seek=25 conv=notrunc status=none; }
for n in 1 2 3; do
    power_cycle $n
    rm -r "$NETLAB_DIR/ks$n.data/store" "$NETLAB_DIR/ksd$n.log"
    step $n $((400 * 86400))
    start $n
done
for n in 1 2 3; do check "after 400 days without power, ks$n renews its certificate" netlab_wait 30 says $n 'CERT_RENEWED.* 36[45] days'; done
netlab_start_gm 1
check "and a member registers" netlab_wait 30 netlab_registered 1
for name in gm1 ksd1 ksd2 ksd3; do netlab_stop $name; done
step 1 0

D=$NETLAB_DIR
rm -rf "/dev/shm/quorate-$(cat "$D/ks1.data/node.id").mark" "$D/ks1.data"
issue() { openssl req -x509 -newkey rsa:2048 -nodes -keyout "$D/$1.private" -out "$D/$1.pem" -subj "/CN=$1" -days 700 "${@:2}" 2> /dev/null; }
issue root
for host in ks1/11 gm1/13; do
    issue "${host%/*}" -CA "$D/root.pem" -CAkey "$D/root.private" -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:10.1.${host#*/}.2"
done
NETLAB_API='listen = [ "127.0.0.1", "10.1.11.2" ];' NETLAB_IKE="certificate = \"$D/ks1.pem\"; private_key = \"$D/ks1.private\";" netlab_ksd_conf 1
echo "trust_anchors = ( \"$D/root.pem\" );" >> "$D/ksd1.conf"
sed -i "s#^psk_file.*#certificate = \"$D/gm1.pem\"; private_key = \"$D/gm1.private\"; trust_anchors = \"$D/root.pem\";#" "$D/gm1.conf"
boot() { # DAYS
    netlab_stop ksd1
    power_cycle 1
    step 1 $(($1 * 86400))
    start 1 && e2e_ready
}
registers() { netlab_stop gm1 && netlab_start_gm 1 && netlab_wait 20 netlab_registered 1; }
https() { netlab_in wan curl -fsS --noproxy '*' --cacert "$D/ca.pem" -H "Authorization: Bearer $token" https://10.1.11.2:8443/v1/groups; }
no_https() { ! https; }
local_ksctl() { netlab_ksctl 1 -s "$D/ks1.data/ksd.sock" "$@"; }
kek() { netlab_api 1 /v1/groups/G1/policy | json_test -r .kek.spi; }
start 1
require "a single server starts" e2e_ready
token=$(local_ksctl token create noc --role viewer 2> /dev/null)
local_ksctl cluster authority > "$D/ca.pem"
first_kek=$(kek)
check "it boots with an unset clock" boot -7000
check "a member with a certificate still registers" registers
check "it boots with the right clock" boot 0
check "its keys have not aged" same_value "$(kek)" "$first_kek"
check "it boots eight years ahead" boot 3000
check "the CA is renewed" netlab_wait 10 says 1 'CLUSTER_CA_CHANGED.*renewed'
check "it boots with the right clock again" boot 0
check "the API shows the right date" netlab_wait 10 is_now 1 /v1/groups/G1/policy .now
check "the member's certificate is valid" registers
check "so are the API token and the exported CA" netlab_wait 10 https
check "the CA is rotated" local_ksctl cluster authority rotate
audit_is_dated() { local_ksctl audit | grep authority/rotate | grep -q "$(date -u +%Y-%m)"; }
check "the audit record has the right date" audit_is_dated
check "the rotation completes" netlab_wait 15 says 1 'rotation complete'
check "the old CA no longer verifies the API" netlab_wait 10 no_https
local_ksctl cluster authority > "$D/ca.pem"
check "the new one does" netlab_wait 10 https
e2e_end
