#!/usr/bin/env bash
# Time-based anti-replay from the key server's configuration to the packet: a captured packet passes within the window and
# is dropped behind it, named and counted; per-sender windows and the counter file on one member.
set -u
E2E=qtr
. "$(dirname "$0")/../../lib/e2e.sh"

ask() { local n=$1; shift; "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$n.conf" show crypto gdoi gm replay "$@"; }
rejected() { ask 2 json | jq .rejected; }
has_rejected() { [ "$(rejected)" -ge "$1" ]; }
decapsulated() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf" show crypto ipsec sa json | jq .counters.decaps.count; }
value_us() { ask 2 json | jq .pseudotime_us; }
past() { [ "$(value_us)" -gt "$1" ]; }

e2e_configure() {
    netlab_up 2 1
    netlab_psk > /dev/null
    netlab_ksd_conf 1 "${1:-aes256-gcm16}" 7200 86400
    sed -i 's/^ *tek = {.*/&\n        replay = { window_ms = 8000; };/' "$NETLAB_DIR/ksd1.conf"
    netlab_gm_conf 1 10.1.11.2
    netlab_gm_conf 2 10.1.11.2
    sed -i "s|^datapath = {|& threads = 3; counter_file = \"$NETLAB_DIR/gm1.counters\";|" "$NETLAB_DIR/gm1.conf"
}

e2e_configure "$@"
e2e_start_ksd
check "the key server is ready" e2e_ready
netlab_start gm1 gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf"
netlab_start gm2 gm2 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf"
check "gm1 is registered" netlab_wait 30 netlab_registered 1
check "gm2 is registered" netlab_wait 30 netlab_registered 2
check "the window came from the key server" [ "$(ask 2 json | jq .window_ms)" = 8000 ]
check "hosts answer each other" netlab_in h1 ping -q -c 5 -i 0.1 -W 3 192.168.14.10
before=$(decapsulated)
netlab_start copy wan python3 "$root/tests/lib/replay_esp.py" gm2 1
netlab_wait 10 grep -q listening "$NETLAB_DIR/copy.log"
check "and with a copy among three packets" netlab_in h1 ping -q -c 3 -i 0.1 -W 3 192.168.14.10
has_decapsulated() { [ "$(decapsulated)" = "$1" ]; }
check "exactly four packets are decapsulated" netlab_wait 5 has_decapsulated $((before + 4))
netlab_start copies wan python3 "$root/tests/lib/replay_esp.py" gm2
netlab_start flow h1 ping -n -i 0.3 192.168.14.10
check "within the window a copy passes" netlab_wait 10 grep -q 'DUP!' "$NETLAB_DIR/flow.log"
netlab_stop flow
check "none was refused yet" [ "$(rejected)" = 0 ]
sent_us=$(value_us)
netlab_wait 30 past $((sent_us + 9000000))
check "behind the window it is dropped" netlab_wait 5 has_rejected 1
before=$(decapsulated)
check "and so are further copies" netlab_wait 5 has_rejected $(($(rejected) + 3))
check "none of them is delivered" [ "$(decapsulated)" = "$before" ]
check "the sender is named" grep -q 'TIMEBASED_REPLAY_FAILED: An anti replay check has failed in group G1: my_pseudotime = .* replay_window = 8 (sec), src_ip = 192.168.13.10, dst_ip = 192.168.14.10' "$NETLAB_DIR/gm2.log"
check "and shown" bash -c "'$NETLAB_BIN/gm-agent' -s '$NETLAB_DIR/gm2.sock' show crypto gdoi gm replay | grep -Eq 'src=192.168.13.10; my_pst=[0-9.]+ secs; peer_pst=[0-9.]+ secs; win=8'"
check "good packets go on" netlab_in h1 ping -q -c 5 -i 0.1 -W 3 192.168.14.10
check "the counters are kept" test -s "$NETLAB_DIR/gm1.counters"
netlab_stop gm1 KILL
netlab_start gm1 gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf"
check "a killed one comes back" netlab_wait 30 netlab_registered 1
check "and is understood" netlab_wait 10 netlab_in h1 ping -q -c 3 -i 0.1 -W 3 192.168.14.10
e2e_end
