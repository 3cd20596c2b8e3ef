#!/usr/bin/env bash
# A member of a group with multicast rekeys is put out under traffic. Rekeys reach it still, as they reach everybody who joins the group: with
# its keys and a recording of the WAN, it opens none of those that bring new keys, and reads nothing after the time that docs/security/model.md
# states. The others lose no packet. Admitted again, it reads nothing of what was sent before its new keys began.
set -u
E2E=qpm
. "$(dirname "$0")/../../lib/e2e.sh"
thief=10.1.13.2
load=${QUORATE_BUILD:-$root/build/check}/tests/gdoi_load
stated=15 # All remaining members confirm the new keys.

netlab_up 3 1
e2e_one_lan ks1 gm1 gm2 gm3
netlab_psk > /dev/null
netlab_ksd_conf 1
sed -i -e 's| ack = "sha256";||; s|rekey = {|& transport = "multicast"; address = "239.1.1.1";|' "$NETLAB_DIR/ksd1.conf"
e2e_start_ksd
require "the key server is ready" e2e_ready
for n in 2 3; do
    netlab_gm_conf $n 10.1.11.2
    netlab_start_gm $n
done
netlab_capture wire wan br0
netlab_start thief gm1 "$load" -S 10.1.11.2 -f $thief -n 1 -p 1848 -k "$NETLAB_DIR/psk" -t 1 -X "$NETLAB_DIR/wire.pcap"
members() { netlab_api 1 /v1/groups/G1 | json_test ".member_count == $1"; }
for n in 2 3; do check "gm$n is registered" netlab_wait 30 netlab_registered $n; done
require "and so is the one that is to go" netlab_wait 30 members 3

netlab_start ping2 h2 ping -D -i 0.05 192.168.15.10
netlab_start ping3 h3 ping -D -i 0.05 192.168.14.10
spis() { netlab_api 1 /v1/groups/G1/policy | jq -c '[.teks[].spi]'; }
first_answers() { grep -q 'icmp_seq=200 ' "$NETLAB_DIR/ping2.log" && grep -q 'icmp_seq=200 ' "$NETLAB_DIR/ping3.log"; }
require "two branches talk to each other" netlab_wait 30 first_answers
before=$(spis)
put_out_at=$(date +%s)
netlab_ksctl 1 members remove G1 $thief
others_alone() { spis | json_test "length == 1 and . != $before"; }
check "the keys that it knows are deleted" netlab_wait $((stated + 10)) others_alone
check "a rekey brings another one, by multicast" netlab_ksctl 1 rekey G1
pushes() { [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'udp[26] = 33 and dst host 239.1.1.1')" -ge "$1" ]; }
check "all of these are in its recording" netlab_wait 40 pushes 7
in_use() { [ $(($(date +%s) - put_out_at)) -gt $((stated + 10)) ]; }
check "the branches talk on" netlab_wait 60 in_use
for n in 2 3; do
    netlab_stop ping$n INT
    check "no packet from h$n was lost" e2e_each_answered ping$n 500
done
netlab_stop wire
netlab_stop thief
tail -n 1 "$NETLAB_DIR/thief.log"
could() { tail -n 1 "$NETLAB_DIR/thief.log" | json_test "$1"; }
check "with its keys the recording could be read until it was put out" could ".read > 50 and .last_read >= $put_out_at"
check "it opened no rekey that brought a KEK" could ".keks == 1"
check "and nothing that was sent $stated s later" could ".last_read <= $put_out_at + $stated and .last > .last_read and .sealed > 50"

netlab_ksctl 1 members admit G1 $thief
netlab_start late gm1 "$load" -S 10.1.11.2 -f $thief -n 1 -p 1848 -k "$NETLAB_DIR/psk" -t 1 -X "$NETLAB_DIR/wire.pcap"
check "it registers again" netlab_wait 30 grep -q '^R' "$NETLAB_DIR/late.log"
netlab_stop late
tail -n 1 "$NETLAB_DIR/late.log"
later() { tail -n 1 "$NETLAB_DIR/late.log" | json_test "$1"; }
check "with keys that open what was sent last, and nothing of before" later ".read > 50 and .sealed > 500 and .first_read >= $put_out_at"
e2e_end
