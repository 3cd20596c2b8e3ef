#!/usr/bin/env bash
# All key servers are lost; a sealed backup brings the cluster back as a new one. Members keep talking and get new keys without
# a hand on them, nothing is given out twice, and what is left of the old cluster does not get in.
set -u
E2E=qrs NETLAB_QUICK=1
. "$(dirname "$0")/../../lib/e2e.sh"

members_at() { netlab_api "$1" /v1/groups/G1/members | json_test ".members | length == $2"; }
backup_notes_at() { netlab_api "$1" /v1/health | json_test "[.warnings[] | select(.code == \"no-backup\")] | length == $2"; }
group_at() { netlab_api "$1" /v1/groups/G1; }
seq_at() { group_at "$1" | jq '.seq'; }
cluster_id_at() { netlab_api "$1" /v1/cluster | jq -r .cluster_id; }
spis_at() { netlab_api "$1" /v1/groups/G1/policy | jq -r '[.. | objects | .spi? // empty] | sort | unique[]'; }
last_push_is_acked() { # SERVER MEMBERS [BEHIND]: by all of them; the push has a number above BEHIND
    netlab_api "$1" /v1/groups/G1/rekeys | json_test ".rekeys[0] | .acked == $2 and .silent == 0 and .seq > ${3:-0}"
}
restore_at() { netlab_in "ks$1" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$1.conf" --restore "$2" >> "$NETLAB_DIR/restore.log" 2>&1; }
is_empty() { [ -z "$(ls -A "$1")" ]; }
refused() { # TEXT COMMAND...: fails, and says so
    local text=$1 said
    shift
    said=$("$@" 2>&1) && return 1
    echo "# $said" | head -1
    grep -q "$text" <<< "$said"
}
restore_refused() { # TEXT FILE [CONF]
    refused "$1" netlab_in ks1 "$NETLAB_BIN/ksd" -c "${3:-$NETLAB_DIR/ksd1.conf}" --restore "$2" && is_empty "$NETLAB_DIR/ks1.data"
}
checks_as() { "$NETLAB_BIN/ksd" -c "$2" --check "$backup" > "$NETLAB_DIR/check.log" && grep "$1" "$NETLAB_DIR/check.log"; } # TEXT CONF
ping_h1() { netlab_in h1 ping -q -c 3 -i 0.05 -W 1 192.168.14.10; }

(umask 077; od -An -N32 -tx1 /dev/urandom | tr -d ' \n' > "$NETLAB_DIR/backup.key")
e2e_start_three
for n in 1 2 3; do check "ks$n knows both members" netlab_wait 5 members_at $n 2; done
check "a rekey" netlab_ksctl 1 rekey G1
check "both members acknowledged it" netlab_wait 15 last_push_is_acked 1 2

# the backup, of a secondary
old_token=$(netlab_ksctl 1 cluster token)
backup=$NETLAB_DIR/cluster.backup
check "status notes that there is no backup" backup_notes_at 3 1
check "a backup is taken at a secondary" e2e_direct 2 netlab_ksctl 2 cluster backup "$backup"
for n in 1 2 3; do check "which ends the note at ks$n" netlab_wait 5 backup_notes_at $n 0; done
check "nobody else may read it" [ "$(stat -c %a "$backup")" = 600 ]
check "the server says so" e2e_log_at_least ksd2 BACKUP_TAKEN 1
"$NETLAB_BIN/ksd" --check "$backup"
check "ksd --check tells what is in it" bash -c "'$NETLAB_BIN/ksd' --check '$backup' | grep -q '1 groups, 2 members, 1 pre-shared keys, 3 key servers'"
check "without a configuration it warns, and succeeds" checks_as 'not verified' "$NETLAB_DIR/none.conf"
check "with one it tries the key" checks_as 'backup key decrypts it' "$NETLAB_DIR/ksd1.conf"
check "no secret of a member stands in it" bash -c "! grep -aqF '$(cat "$NETLAB_DIR/psk")' '$backup'"
mv "$NETLAB_DIR/backup.key" "$NETLAB_DIR/backup.key.away"
check "without the backup key no backup is taken" refused 'backup key.*not found' netlab_ksctl 3 cluster backup "$NETLAB_DIR/none"
check "and none is verified" checks_as 'not verified.*backup_key_file.*not found' "$NETLAB_DIR/ksd1.conf"
check "and none is left behind" bash -c "! ls '$NETLAB_DIR'/none* 2>/dev/null"
mv "$NETLAB_DIR/backup.key.away" "$NETLAB_DIR/backup.key"

# what the backup does not know: two more rekeys
seq=$(seq_at 1)
check "a rekey after the backup" netlab_ksctl 1 rekey G1
check "both members acknowledged that one" netlab_wait 15 last_push_is_acked 1 2 "$seq"
seq=$(seq_at 1)
check "and another" netlab_ksctl 1 rekey G1
check "acknowledged too" netlab_wait 15 last_push_is_acked 1 2 "$seq"
seq=$(seq_at 1)
old_id=$(cluster_id_at 1)
spis_at 1 > "$NETLAB_DIR/spis.old"
check "hosts answer each other" netlab_wait 10 ping_h1

# All are lost, but one will return.
survivor_at=$(netlab_api 1 /v1/cluster | jq -r '.nodes | sort_by(.node_id)[0].address')
netlab_stop ksd1 KILL
mv "$NETLAB_DIR/ks1.data" "$NETLAB_DIR/ks1.away"
mkdir "$NETLAB_DIR/ks1.data"
check "while the others live nothing is restored beside them" restore_refused 'of that cluster is still running' "$backup"
rmdir "$NETLAB_DIR/ks1.data"
mv "$NETLAB_DIR/ks1.away" "$NETLAB_DIR/ks1.data"
for n in 1 2 3; do
    netlab_stop ksd$n KILL
    [ "$(netlab_ks_net $n).2" != "$survivor_at" ] || survivor=$n
done
mv "$NETLAB_DIR/ks$survivor.data" "$NETLAB_DIR/old.data"
mv "$NETLAB_DIR/ks$survivor.key" "$NETLAB_DIR/old.key"
rm -rf "$NETLAB_DIR"/ks[123].data "$NETLAB_DIR"/ks[123].key
mkdir "$NETLAB_DIR/ks1.data"
check "hosts go on without any key server" ping_h1

# refused restores leave nothing behind
head -c 1000 "$backup" > "$NETLAB_DIR/short"
check "a backup that is cut short is refused" restore_refused 'truncated' "$NETLAB_DIR/short"
cp "$backup" "$NETLAB_DIR/flipped"
printf '\x55' | dd of="$NETLAB_DIR/flipped" bs=1 seek=700 conv=notrunc status=none
cmp -s "$backup" "$NETLAB_DIR/flipped" && printf '\xaa' | dd of="$NETLAB_DIR/flipped" bs=1 seek=700 conv=notrunc status=none
check "a flipped octet is refused" restore_refused damaged "$NETLAB_DIR/flipped"
cp "$backup" "$NETLAB_DIR/newer"
printf '\x63' | dd of="$NETLAB_DIR/newer" bs=1 seek=11 conv=notrunc status=none
check "another version is refused" restore_refused 'version' "$NETLAB_DIR/newer"
(umask 077; echo 'not the key that it was made with' > "$NETLAB_DIR/wrong.key")
(umask 027; sed "s|/backup\.key|/wrong.key|" "$NETLAB_DIR/ksd1.conf" > "$NETLAB_DIR/wrong.conf")
check "another backup key is refused" restore_refused 'wrong backup key' "$backup" "$NETLAB_DIR/wrong.conf"
check "and fails the check" refused 'wrong backup key' "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/wrong.conf" --check "$backup"
touch "$NETLAB_DIR/ks1.data/something"
check "a directory that is not empty is refused" refused 'not empty' netlab_in ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf" --restore "$backup"
rm "$NETLAB_DIR/ks1.data/something"

# the restore
start=$SECONDS
is_far_beyond() { [ "$(seq_at 1)" -gt $((seq + 16000000)) ]; }
check "the backup is restored on one server" restore_at 1 "$backup"
grep RESTORED "$NETLAB_DIR/restore.log"
check "it says that later enrolments must be repeated" grep -qi 'repeat .*enrolments' "$NETLAB_DIR/restore.log"
netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
check "it is ready" netlab_wait 30 netlab_api 1 /readyz
check "it is primary" netlab_wait 10 netlab_is_primary 1
check "it is another cluster" different_value "$(cluster_id_at 1)" "$old_id"
check "it knows both members" members_at 1 2
check "the next push has a number far beyond the last" netlab_wait 10 is_far_beyond
check "both members acknowledge it: new keys without a hand on them" netlab_wait 20 last_push_is_acked 1 2 "$seq"
echo "# restore -> new keys acknowledged by all members: $((SECONDS - start)) s"
check "hosts answer each other" netlab_wait 10 ping_h1
spis_at 1 > "$NETLAB_DIR/spis.new"
fresh=$(comm -13 "$NETLAB_DIR/spis.old" "$NETLAB_DIR/spis.new" | wc -l)
check "there is a new KEK and a new TEK" [ "$fresh" -ge 2 ]

mkdir -p "$NETLAB_DIR/ks2.data"
check "a join token of the old cluster opens nothing" bash -c "! timeout 20 ip netns exec $(netlab_ns ks2) '$NETLAB_BIN/ksd' -c '$NETLAB_DIR/ksd2.conf' --join '$old_token' >> '$NETLAB_DIR/join.log' 2>&1"
check "and that is told" e2e_log_at_least ksd1 JOIN_REFUSED 1
rm -rf "$NETLAB_DIR/ks2.data" "$NETLAB_DIR/ks2.key"

# two more join anew
for n in 2 3; do
    mkdir -p "$NETLAB_DIR/ks$n.data"
    token=$(netlab_ksctl 1 cluster token)
    netlab_start ksd$n ks$n "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$n.conf" --join "$token"
    check "ks$n joins" netlab_wait 30 netlab_api $n /readyz
    check "with a vote" netlab_wait 15 netlab_voters 1 $n
done
check "the three hold the same state" netlab_wait 15 netlab_same 1 2 3
netlab_stop ksd1 KILL
check "the restored one is killed: another is primary" netlab_wait 15 netlab_is_primary 2
check "a rekey at the new primary" netlab_wait 10 netlab_ksctl 2 rekey G1
check "acknowledged by both" netlab_wait 20 last_push_is_acked 2 2
check "hosts answer each other to the end" netlab_wait 10 ping_h1
netlab_ksctl 2 cluster status

# A server of the old cluster returns at its address.
other=$([ "$survivor" = 3 ] && echo 2 || echo 3)
netlab_stop "ksd$survivor"
rm -rf "$NETLAB_DIR/ks$survivor.data"
mv "$NETLAB_DIR/old.data" "$NETLAB_DIR/ks$survivor.data"
mv "$NETLAB_DIR/old.key" "$NETLAB_DIR/ks$survivor.key"
netlab_start "ksd$survivor" "ks$survivor" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$survivor.conf"
check "the restored cluster fences the survivor, because both members have moved" \
    netlab_wait 20 e2e_log_at_least "ksd$other" OLD_SERVER_FENCED 1
is_fenced() { netlab_ksctl "$1" show readyz 2>&1 | grep -q 'this key server is fenced'; }
check "it rejects registrations" netlab_wait 5 is_fenced "$survivor"
has_no_quorum() { netlab_api "$1" /v1/health | json_test '.servers.quorum == false and .servers.reachable == 1'; }
check "it has no quorum" netlab_wait 10 has_no_quorum "$survivor"
check "so it cannot generate keys" eval "! netlab_ksctl $survivor rekey G1"
check "the members have recorded the succession" e2e_log_at_least gm1 GM_SUCCESSOR 1

# A rehearsal beside a standalone server, which has no cluster port at which --restore could notice it.
for name in gm1 gm2 ksd1 ksd2 ksd3; do netlab_stop $name KILL; done
rm -rf "$NETLAB_DIR"/ks[12].data "$NETLAB_DIR"/ks[12].key "$backup"
for n in 1 2; do netlab_ksd_conf $n; done
netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
require "a standalone server is ready" netlab_wait 30 netlab_founds 1
require "it takes a backup" netlab_wait 10 netlab_ksctl 1 cluster backup "$backup"
require "which is restored on another machine" restore_at 2 "$backup"
netlab_start ksd2 ks2 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd2.conf"
is_on_standby() { netlab_ksctl "$1" show readyz 2>&1 | grep -q 'on standby after a restore'; }
check "the copy goes on standby" netlab_wait 20 is_on_standby 2
check "and the original stays ready" netlab_api 1 /readyz
e2e_end
