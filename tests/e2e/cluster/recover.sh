#!/usr/bin/env bash
# ksd --recover under AES-GCM traffic, three times in a row: from a leader, from a follower that missed a KEK and
# a member, and from a witness whose data moves to another address. Members are never touched, old servers are
# fenced, and no nonce repeats.
set -u
E2E=qrc NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
D=$NETLAB_DIR

address() { echo "$(netlab_ks_net "$1").2"; }
start() { netlab_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$D/ksd$1.conf"; }
crash() { for n in "$@"; do netlab_stop "ksd$n" KILL 2> /dev/null; done; }
ready() { netlab_wait 30 netlab_api "$1" /readyz; }
recover() { netlab_in "ks$1" "$NETLAB_BIN/ksd" -c "$D/ksd$1.conf" --recover "${@:2}"; }
says() { local text; text=$("${@:2}" 2>&1); grep -q "$1" <<< "$text" || { echo "$text" && false; }; }
refuses() { local text; ! text=$("${@:2}" 2>&1) && says "$1" echo "$text"; }
sequence() { netlab_api "$1" /v1/groups/G1 | jq .seq; }
kek() { netlab_api "$1" /v1/groups/G1/policy | jq -r .kek.spi; }
registrations() { e2e_log_count "gm$1" GM_REGS_COMPL; }
is_fenced() { says 'is fenced' netlab_ksctl "$1" show readyz; }
talk() { for n in "${sites[@]:1}"; do netlab_in h1 ping -q -c 2 -i 0.1 -W 1 "192.168.$((12 + n)).10" || return 1; done; }
wipe() { rm -rf "/dev/shm/quorate-$(cat "$D/ks$1.data/node.id").mark" "$D/ks$1.data"; }
ask_to_join() { netlab_ksctl "$1" cluster join "$(address "$2")" "$(netlab_ksctl "$2" cluster token --role "${3:-voter}")"; }
join() { start "$1" && netlab_wait 30 netlab_api "$1" /livez && ask_to_join "$@" && ready "$1"; } # N VIA [ROLE]
note_members() { for n in "${sites[@]}"; do before[n]=$(registrations "$n"); done; }
members_return() { for n in "${sites[@]}"; do [ "$(registrations "$n")" -gt "${before[n]}" ] || return 1; done; }

resumes() { # N: the recovered server takes over the group
    local began=$SECONDS
    note_members
    start "$1"
    require "ks$1 is ready" ready "$1"
    require "all members re-register" netlab_wait 45 members_return
    check "traffic flows" netlab_wait 20 talk
    echo "# from start to traffic: $((SECONDS - began)) s"
    check "sequence numbers are beyond the old cluster's" [ "$(sequence "$1")" -gt $((last_sequence + 16000000)) ]
}

netlab_up 3 3
netlab_psk > /dev/null
(umask 077 && openssl rand -hex 32 > "$D/backup.key")
for n in 1 2 3; do
    netlab_ksd_cluster_conf $n
    netlab_gm_conf $n "$(address 1)" "$(address 2)"
done
sed -i 's/transform = "aes256-sha256";/transform = "aes256-gcm16"; sid_bits = 16;/' "$D/ksd1.conf"
check "an empty directory is refused" refuses 'no cluster state' recover 1 --yes
start 1
require "a cluster is created" netlab_wait 30 netlab_founds 1
ready 1
require "ks2 joins" join 2 1
require "ks3 joins" join 3 1
require "there are three voters" netlab_wait 15 netlab_voters 1 3
require "packets are captured" netlab_capture wire wan any esp
sites=(1 2) before=()
for n in 1 2; do netlab_start_gm $n; done
for n in 1 2; do require "gm$n registers" netlab_wait 30 netlab_registered $n; done
for n in 1 2 3; do netlab_start ping$n "h$n" ping -q -i 0.05 -w 900 "192.168.$((n == 1 ? 14 : 13)).10"; done
check "an audited change is made" says . netlab_ksctl 1 token create before-recovery --role viewer
check "a running server is refused" refuses 'stop ksd first' recover 3 --yes
crash 3
check "a cluster that still runs is refused" refuses 'is still running' recover 3 --yes
start 3
check "the refusal leaves the server intact" ready 3

echo "# From the leader"
leads() { netlab_ksctl 1 cluster transfer "$(cat "$D/ks1.data/node.id")"; netlab_api 1 /v1/cluster | json_test '.nodes[] | select(.self) | .leader'; }
require "ks1 leads" netlab_wait 15 leads
last_sequence=$(sequence 1)
crash 2 3
lost_quorum() { netlab_api 1 /v1/cluster | json_test 'all(.nodes[]; .leader | not)'; }
check "the quorum is lost" netlab_wait 15 lost_quorum
check "a backup needs no quorum" e2e_direct 1 netlab_ksctl 1 cluster backup "$D/backup"
check "it holds both members" says '1 groups, 2 members' "$NETLAB_BIN/ksd" --check "$D/backup"
crash 1
old_node=$(cat "$D/ks1.data/node.id")
check "no answer is no confirmation" refuses 'not confirmed' recover 1 < /dev/null
check "the prompt states what is lost" refuses 'are lost' recover 1 <<< no
require "ks1 is recovered" recover 1 <<< recover
check "the old data is kept" grep -q "$old_node" "$D/ks1.data/before-recovery-1/node.id"
resumes 1
check "the audit log is kept" says before-recovery netlab_ksctl 1 audit
check "and verifies" netlab_ksctl 1 audit verify

echo "# The lost majority returns"
for n in 2 3; do start $n; done
for n in 2 3; do check "ks$n is fenced" netlab_wait 20 is_fenced $n; done
check "the recovered cluster reports both" netlab_wait 10 e2e_log_at_least ksd1 OLD_SERVER_FENCED 2
check "status tells a fenced server how to rejoin" refuses 'add it to the current cluster' netlab_ksctl 2 status
check "and does not count its former peers as reachable" refuses '1 of 3 reachable' netlab_ksctl 2 status
check "a fenced server accepts a join token" says 'joins at its next start' ask_to_join 2 1
netlab_stop ksd2
start 2
require "and rejoins" ready 2
crash 3 && wipe 3
require "ks3 is replaced" join 3 1
require "there are three voters" netlab_wait 15 netlab_voters 1 3

echo "# From a lagging follower, after a power failure"
crash 2
rm -r "$D/ks2.data/store"
stale_kek=$(kek 1)
note_members
check "the others replace all keys" netlab_wait 15 netlab_ksctl 1 clear members G1 now
require "members fetch them" netlab_wait 30 members_return
check "including the KEK" different_value "$(kek 1)" "$stale_kek"
sites=(1 2 3)
netlab_start_gm 3
require "a member that ks2 has never seen registers" netlab_wait 30 netlab_registered 3
check "traffic flows" netlab_wait 20 talk
last_sequence=$(sequence 1)
crash 1 3
require "ks2 is recovered from its log" says '1 groups, 2 members' recover 2 --yes
resumes 2

echo "# From a witness, at another address"
wipe 1 && wipe 3
require "ks1 joins" join 1 2
require "a witness joins" join 3 2 witness
require "there are three voters" netlab_wait 15 netlab_voters 2 3
last_sequence=$(sequence 2)
crash 1 2 3
wipe 1
mv "$D/ks3.data" "$D/ks1.data"
check "the wrong node key is refused" refuses 'different node key' recover 1 --yes
mv "$D/ks3.key" "$D/ks1.key"
require "the witness is recovered" says 'this witness becomes a key server' recover 1 --yes
resumes 1

for n in 1 2 3; do netlab_stop ping$n INT; done
netlab_stop wire INT
check "no nonce was sent twice" e2e_nonces_are_new "$D/wire.pcap"
e2e_end
