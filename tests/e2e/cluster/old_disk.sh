#!/usr/bin/env bash
# One of three key servers is put back to an older disk and started, as after a snapshot of its machine. It serves nobody from its first
# contact on, says so, comes back by itself as a new server, and votes. While the others have no quorum it stays silent. Members notice nothing.
# Before that, all three boot from snapshots, and no AES-GCM nonce repeats.
set -u
E2E=qod
. "$(dirname "$0")/../../lib/e2e.sh"

# As systemd does it: a process that failed is started again.
start_ks() { netlab_start "ksd$1" "ks$1" bash -c 'until "$0" -c "$1"; do :; done' "$NETLAB_BIN/ksd" "$NETLAB_DIR/ksd$1.conf"; }
stop_ks() { # N: the loop first, then the server
    local pids
    pids="$(cat "$NETLAB_DIR/ksd$1.pid") $(pgrep -P "$(cat "$NETLAB_DIR/ksd$1.pid")")"
    rm -f "$NETLAB_DIR/ksd$1.pid"
    kill -KILL $pids
    netlab_wait 10 bash -c "! kill -0 $pids"
}
id_of() { netlab_api "$1" /v1/cluster | jq -r '.nodes[] | select(.self) | .node_id'; }
ids() { netlab_api 1 /v1/cluster | jq -r '.nodes[].node_id'; }
has_three_others() { [ "$(ids | wc -l)" = 3 ] && ! ids | grep -q "$1"; }
rekeys() { netlab_ksctl "$1" rekey G1; }
old_copy() { # The server is paused, so that the copy is a point-in-time snapshot.
    kill -STOP "$(cat "$NETLAB_DIR/ksd3.pid")"
    cp -a "$NETLAB_DIR/ks3.data" "$NETLAB_DIR/copy"
    kill -CONT "$(cat "$NETLAB_DIR/ksd3.pid")"
}
put_back() { rm -rf "$NETLAB_DIR/ks3.data" && cp -a "$NETLAB_DIR/copy" "$NETLAB_DIR/ks3.data"; }
says() { netlab_in ks3 curl -s http://127.0.0.1:8480/readyz | jq -r .reason | grep -q "$1"; }
shows_it() { netlab_ksctl 1 cluster status | grep -q 'rolled back'; }

signal_all() { cat "$NETLAB_DIR"/ksd[123].pid | xargs kill "-$1"; }
sends_with_new_id() { # GM TARGET
    netlab_stop "gm$1"
    netlab_start_gm "$1"
    netlab_wait 30 netlab_registered "$1" && netlab_in "h$1" ping -q -c 60 -i 0.01 -w 10 "$2"
}

NETLAB_TRANSFORM=aes256-gcm16 e2e_start_three
require "packets are captured" netlab_capture wire wan any
signal_all STOP
for n in 1 2 3; do cp -a "$NETLAB_DIR/ks$n.data" "$NETLAB_DIR/snapshot$n"; done
signal_all CONT
check "gm1 gets a sender ID that the snapshots lack" sends_with_new_id 1 192.168.14.10
for n in 1 2 3; do
    netlab_stop "ksd$n" KILL
    rm -r "/dev/shm/quorate-$(cat "$NETLAB_DIR/ks$n.data/node.id").mark" "$NETLAB_DIR/ks$n.data"
    mv "$NETLAB_DIR/snapshot$n" "$NETLAB_DIR/ks$n.data"
done
for n in 1 2 3; do netlab_start "ksd$n" "ks$n" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$n.conf"; done
for n in 1 2 3; do require "server $n boots from its snapshot" netlab_wait 30 netlab_api $n /readyz; done
check "gm2 gets a sender ID from the reverted cluster" sends_with_new_id 2 192.168.13.10
netlab_stop wire INT
check "no nonce was sent twice" e2e_nonces_are_new "$NETLAB_DIR/wire.pcap"

require "packets pass" netlab_in h1 ping -q -c 3 -i 0.05 -W 3 192.168.14.10
netlab_start ping h1 ping -i 0.1 192.168.14.10

# While another one is down there is no quorum without it: it is silent, and undoes nothing.
before=$(id_of 3)
old_copy
check "a change that the copy does not know" netlab_wait 10 rekeys 1
check "all have it" netlab_wait 10 netlab_same 1 2 3
netlab_stop ksd3 KILL
put_back
netlab_stop ksd2 KILL
start_ks 3
check "the server with the old disk is silent" netlab_wait 30 says 'its disk was rolled back'
check "its log says what happened" grep -q 'KS_FORGOT' "$NETLAB_DIR/ksd3.log"
check "the other one shows it" netlab_wait 10 shows_it
start_ks 2
check "with the second there is a quorum" netlab_wait 30 netlab_api 2 /readyz

# Then it comes back by itself, under a new id.
check "it comes back as a new server" netlab_wait 60 netlab_api 3 /readyz
check "the old one is gone from the list" netlab_wait 30 has_three_others "$before"
check "there are three votes" netlab_wait 30 netlab_voters 1 3
check "nothing of before is left" netlab_wait 10 test ! -e "$NETLAB_DIR/ks3.data/set-aside"
netlab_stop ksd1 KILL
check "its vote counts: the first dies, and there is a rekey" netlab_wait 30 rekeys 2
check "the two hold the same" netlab_wait 10 netlab_same 2 3
netlab_stop ping INT
check "no packet of a member was lost" e2e_each_answered ping 50
stop_ks 3
stop_ks 2
e2e_end
