#!/usr/bin/env bash
# Sender ids get another length, run out, are not needed any more and come back, under ping in both directions; and the key server is killed
# in the middle of such a change. No packet is lost, and whoever comes meanwhile is registered.
# Checks "Denial of service" (docs/security/model.md): one member cannot exhaust the sender IDs.
set -u
E2E=qsi
. "$(dirname "$0")/../../lib/e2e.sh"

conf() { echo "$NETLAB_DIR/ksd1.conf"; }
change() { # SED-EXPRESSION: of the group's TEK, in the file of the key server, which reads it
    sed -i "$1" "$(conf)"
    kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
}
keys() { netlab_api 1 /v1/groups/G1/policy | jq -c "[.teks[] | $1]"; }
# all_keys_are FIELD VALUE: one key is left.
all_keys_are() { [ "$(keys "$1")" = "[$2]" ]; }
newest() { netlab_api 1 /v1/groups/G1/policy | jq -r ".teks[-1].$1"; }
sends() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" show crypto gdoi json | jq -r '.teks[] | select(.sends) | .spi'; }
all_send_by() { # TRANSFORM; keys of before live to their ends, and nobody sends on them
    local n
    [ "$(newest transform)" = "$1" ] || return 1
    for n in 1 2 3; do same_value "$(sends $n)" "$(newest spi)" || return 1; done
}
was_called() { e2e_log_at_least gm1 'GM_BEHIND.*deleted the KEK' "$1"; }
comes_again() { # a member that restarts in the middle of it
    netlab_stop gm3
    netlab_start_gm 3
    netlab_wait 10 netlab_registered 3 && netlab_wait 10 netlab_in h3 ping -q -c 1 -W 1 192.168.14.10
}

netlab_up 3 1
netlab_psk > /dev/null
netlab_ksd_conf 1 aes256-gcm16 7200 86400 # sender ids of 16 bits
sed -i 's/retransmit_s = 10;/retransmit_s = 1;/; s/ activation_s = 10; deactivation_s = 30;/ activation_s = 3; deactivation_s = 5;/
    s/short_lifetimes = false/short_lifetimes = true/' "$(conf)" # its delays, not its lifetimes
e2e_start_ksd
check "the key server is ready" e2e_ready
for n in 1 2 3; do
    netlab_gm_conf $n 10.1.11.2
    netlab_start_gm $n
done
for n in 1 2 3; do require "gm$n is registered" netlab_wait 30 netlab_registered $n; done
netlab_start ping12 h1 ping -D -i 0.05 192.168.14.10
netlab_start ping21 h2 ping -D -i 0.05 192.168.13.10

change 's/sid_bits = 16;/sid_bits = 12;/'
check "sender ids of 12 bits: who restarts meanwhile is registered and heard" comes_again
check "members are called to register" netlab_wait 60 was_called 1
check "again one restarts" comes_again
check "then all keys are of 12 bits" netlab_wait 120 all_keys_are .sid_bits 12

called=$(e2e_log_count gm1 'GM_BEHIND.*deleted the KEK')
change 's/sid_bits = 12;/sid_bits = 8;/'
check "8 bits: members are called to register" netlab_wait 60 was_called $((called + 1))
netlab_stop ksd1 KILL
before=$(wc -l < "$NETLAB_DIR/ping12.log")
goes_on() { [ "$(wc -l < "$NETLAB_DIR/ping12.log")" -ge $((before + 600)) ]; }
check "just then the key server is killed: traffic goes on for half a minute" netlab_wait 60 goes_on
e2e_start_ksd
check "it is back" e2e_ready
check "and the change comes to its end" netlab_wait 180 all_keys_are .sid_bits 8

# One member that comes again and again, with an id for each of its threads, does not use up the 256: the others would have to register for it.
called=$(e2e_log_count gm1 'GM_BEHIND.*deleted the KEK')
netlab_stop gm3
sed -i 's/backend = "user";/& threads = 8;/' "$NETLAB_DIR/gm3.conf"
netlab_start_gm 3
waits() { e2e_log_at_least ksd1 'KS_GM_NO_ROOM: GM .*has registered .* times' 1; }
take_all_ids() {
    ! waits || return 0
    "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm3.conf" clear crypto gdoi
    return 1
}
check "whoever takes all sender ids is told to wait" netlab_wait 90 take_all_ids
check "and nobody is called to register for it" [ "$(e2e_log_count gm1 'GM_BEHIND.*deleted the KEK')" = "$called" ]
netlab_ksctl 1 clear members G1 > /dev/null
check "ids begin anew: members are called to register" netlab_wait 60 was_called $((called + 1))
check "who restarts meanwhile is registered and heard" comes_again
check "then there is one key again" netlab_wait 120 all_keys_are .sid_bits 8

change 's/transform = "aes256-gcm16"/transform = "aes256-sha256"/; s/sid_bits = 8;//'
check "AES-CBC instead: who restarts is registered and heard" comes_again
check "all send by it" netlab_wait 30 all_send_by aes256-sha256
change 's/transform = "aes256-sha256";/transform = "aes256-gcm16"; sid_bits = 8;/'
check "and back: who restarts is registered and heard" comes_again
check "all send by AES-GCM" netlab_wait 30 all_send_by aes256-gcm16

netlab_stop ping12 INT
netlab_stop ping21 INT
check "no packet lost from h1 to h2" e2e_each_answered ping12 1000
check "no packet lost from h2 to h1" e2e_each_answered ping21 1000
e2e_end
