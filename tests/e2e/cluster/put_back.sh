#!/usr/bin/env bash
# An old copy of its data directory is put back at a single key server, under ping: no nonce is sent twice, members get other keys by
# themselves and go on talking, and it is said. The same after a reboot, when nobody knows whether the directory is an old one. A restart, and
# a kill, change nothing.
set -u
E2E=qpb
. "$(dirname "$0")/../../lib/e2e.sh"

data=$NETLAB_DIR/ks1.data
marks() { ls /dev/shm/quorate-"$(cat "$data/node.id")".mark; }
copy() { rm -rf "$NETLAB_DIR/copy" && cp -a "$data" "$NETLAB_DIR/copy"; }
put_back() { rm -rf "$data" && cp -a "$NETLAB_DIR/copy" "$data"; }
registrations() { cat "$NETLAB_DIR"/gm[123].log | grep -c GM_REGS_COMPL; }
spis() { netlab_api 1 /v1/groups/G1/policy | jq -r '.kek.spi, .teks[].spi'; }
seq() { netlab_api 1 /v1/groups/G1 | jq .seq; }
comes_anew() { # GM: it restarts, and is given keys and a sender id
    netlab_stop "gm$1"
    netlab_start_gm "$1"
    netlab_wait "${2:-20}" netlab_registered "$1"
}
all_talk() {
    netlab_in h1 ping -q -c 2 -i 0.1 -W 1 192.168.14.10 && netlab_in h2 ping -q -c 2 -i 0.1 -W 1 192.168.15.10 &&
        netlab_in h3 ping -q -c 2 -i 0.1 -W 1 192.168.13.10
}

netlab_up 3 1
netlab_psk > /dev/null
netlab_ksd_conf 1 aes256-gcm16
sed -i 's/retransmit_s = 10;/retransmit_s = 1;/; s/ activation_s = 10; deactivation_s = 30;/ activation_s = 3; deactivation_s = 5;/
    s/short_lifetimes = false/short_lifetimes = true/' "$NETLAB_DIR/ksd1.conf" # its delays, not its lifetimes
for n in 1 2 3; do netlab_gm_conf $n 10.1.11.2; done
e2e_start_ksd
require "the key server is ready" e2e_ready
for n in 1 2; do netlab_start_gm $n; done
for n in 1 2; do require "gm$n is registered" netlab_wait 30 netlab_registered $n; done
require "packets are kept" netlab_capture wire wan any
for n in 1 2 3; do netlab_start ping$n "h$n" ping -q -i 0.05 "192.168.$((13 + n % 3)).10"; done

# What changes nothing: a restart, a kill.
came=$(registrations)
netlab_stop ksd1
copy
e2e_start_ksd
check "it is stopped and started" e2e_ready
netlab_stop ksd1 KILL
e2e_start_ksd
check "it is killed and started" e2e_ready
nothing_is_doubted() { ! grep -E 'KS_WENT_BACK|PAST_UNKNOWN|SENDER_IDS_FORGOTTEN' "$NETLAB_DIR/ksd1.log"; }
check "nothing is in doubt" nothing_is_doubted

# What the copy does not know: the third member, and one that comes again.
check "gm3 comes" comes_anew 3
check "all talk" netlab_wait 10 all_talk
old=$(spis) old_seq=$(seq)
netlab_stop ksd1 KILL
put_back
e2e_start_ksd
check "the copy is put back, and the key server is ready" e2e_ready
check "it says that the directory went back in time" e2e_log_at_least ksd1 KS_WENT_BACK 1
grep -E 'KS_WENT_BACK|SENDER_IDS_FORGOTTEN' "$NETLAB_DIR/ksd1.log"
went_back() { netlab_ksctl 1 cluster status | grep 'Rolled back'; }
check "and so does ksctl cluster status" netlab_wait 5 went_back
check "gm1 comes, and is served" comes_anew 1
no_old_key() { [ -n "$(spis)" ] && [ -z "$(comm -12 <(sort <<< "$old") <(spis | sort))" ]; }
check "all keys are others" no_old_key
check "their rekeys have numbers far beyond the last" [ "$(seq)" -gt $((old_seq + 1000000)) ]
knows_three() { netlab_api 1 /v1/groups/G1/members | json_test '.members | length == 3'; }
check "also gm3 comes, which the copy does not know" netlab_wait 30 knows_three
check "all talk, with no hand on a member" netlab_wait 10 all_talk

# A reboot: nobody knows whether this is what the disk had. It is not: gm3 came again after the copy.
netlab_stop ksd1
copy
e2e_start_ksd
check "it is ready" e2e_ready
check "gm3 comes again" comes_anew 3
came=$(registrations)
netlab_stop ksd1 KILL
put_back
check "a mark was there" marks
rm -f "$(marks)"
e2e_start_ksd
check "the copy is put back and the mark is gone, as after a reboot" e2e_ready
check "it says that its last seconds are not known" e2e_log_at_least ksd1 PAST_UNKNOWN 1
check "gm2 comes at once" comes_anew 2 10
check "all talk on" netlab_wait 10 all_talk
check "and nobody else had to register" [ "$(registrations)" = $((came + 1)) ]

for n in 1 2 3; do netlab_stop ping$n INT; done
netlab_stop wire INT
check "in all this no nonce was sent twice" e2e_nonces_are_new "$NETLAB_DIR/wire.pcap"
e2e_end
