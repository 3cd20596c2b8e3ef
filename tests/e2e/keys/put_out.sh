#!/usr/bin/env bash
# One of 1,000 members is put out while traffic runs. It has recorded the WAN, with all pushes, and has its keys: from the time on that
# docs/security/model.md states it reads nothing more. The others lose no packet, and it cannot come back.
set -u
E2E=qpo
NETLAB_CROWD=10.1.64.0/20
. "$(dirname "$0")/../../lib/e2e.sh"
crowd=${CROWD:-997}
thief=10.1.79.1
load=${QUORATE_BUILD:-$root/build/check}/tests/gdoi_load
servers=10.1.11.2,10.1.12.2,10.1.21.2

registered() { [ "$(netlab_api 1 /v1/groups/G1 | jq .member_count)" = "$1" ]; }
one_key_left() { netlab_api 1 /v1/groups/G1/policy | json_test '.teks | length == 1'; }
none_is_missing() { [ "$(grep -c '^R' "$NETLAB_DIR/crowd.log")" -ge $((2 * crowd)) ]; }
ping_line() { grep -E 'packets transmitted' "$NETLAB_DIR/ping$1.log"; }

netlab_up 3 3
netlab_crowd 1
netlab_psk > /dev/null
require "three key servers form one cluster" netlab_cluster 3
for n in 2 3; do
    netlab_gm_conf $n 10.1.11.2 10.1.12.2 10.1.21.2
    netlab_start_gm $n
done
netlab_capture wire wan any
netlab_start thief gm1 "$load" -S $servers -f $thief -n 1 -p 1848 -k "$NETLAB_DIR/psk" -t 1 -X "$NETLAB_DIR/wire.pcap"
netlab_start crowd gm1 "$load" -S $servers -f 10.1.64.1 -n "$crowd" -k "$NETLAB_DIR/psk" -c 32 -t "$crowd"
for n in 2 3; do check "gm$n is registered" netlab_wait 30 netlab_registered $n; done
require "and so are $crowd others and the one that is to go" netlab_wait 120 registered $((crowd + 3))

netlab_start ping2 h2 ping -D -i 0.1 192.168.15.10
netlab_start ping3 h3 ping -D -i 0.1 192.168.14.10
first_answers() { grep -q 'icmp_seq=20 ' "$NETLAB_DIR/ping2.log" && grep -q 'icmp_seq=20 ' "$NETLAB_DIR/ping3.log"; }
require "two branches talk to each other" netlab_wait 20 first_answers
put_out_at=$(date +%s)
netlab_ksctl 2 members remove G1 $thief | tee "$NETLAB_DIR/said"
check "a server that is not primary took it, and names the key that others have" grep -q "10.1.0.0/16.*$((crowd + 2)) other" "$NETLAB_DIR/said"
check "all others register anew" netlab_wait 180 none_is_missing
check "the keys that it knows are deleted" netlab_wait 180 one_key_left
after=$(wc -l < "$NETLAB_DIR/ping2.log")
more_answers() { [ "$(wc -l < "$NETLAB_DIR/ping2.log")" -ge $((after + 50)) ]; }
check "the branches talk on" netlab_wait 20 more_answers
for n in 2 3; do
    netlab_stop ping$n INT
    ping_line $n
    check "no packet from h$n was lost" e2e_each_answered ping$n 200
done

netlab_stop wire
netlab_stop thief
tail -n 1 "$NETLAB_DIR/thief.log"
# S = 60 s + 1 s for each 100 members, and a minute for the deletion to reach all.
stated=$((60 + (crowd + 3) / 100 + 60))
could() { tail -n 1 "$NETLAB_DIR/thief.log" | json_test "$1"; }
check "with its keys the recording could be read until it was put out" could ".read > 50 and .last_read >= $put_out_at"
check "and nothing that was sent $stated s later" could ".last_read <= $put_out_at + $stated and .last > .last_read and .sealed > 50"
netlab_start back gm1 "$load" -S $servers -f $thief -n 1 -p 1848 -k "$NETLAB_DIR/psk" -t 1 -x
refused() { grep -q "KS_GM_BARRED: GM $thief" "$NETLAB_DIR"/ksd*.log; }
check "it asks again, and is refused" netlab_wait 20 refused
held() { netlab_ksctl 3 audit holders G1 "$(date -u -d "@$put_out_at" +%Y-%m-%dT%H:%M:%SZ)" | grep -Eq "$1"; }
check "the audit trail says that it held keys until then" held "^$thief .*, served until 20"
check "as the others did" held "^$((crowd + 3)) members held keys"
netlab_ksctl 3 members barred G1
netlab_ksctl 3 members admit G1 $thief
back() { grep -q '^R' "$NETLAB_DIR/back.log"; }
check "until it is admitted" netlab_wait 30 back
e2e_end
