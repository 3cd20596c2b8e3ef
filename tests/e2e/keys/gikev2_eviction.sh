#!/usr/bin/env bash
# One of 100 in-band G-IKEv2 members on three servers is removed. The other 99 change keys over their IKE SAs, without registering again.
set -u
E2E=qge NETLAB_CROWD=10.1.64.0/24 NETLAB_QUICK=1
. "$(dirname "$0")/../../lib/e2e.sh"
load=${QUORATE_BUILD:-$root/build/check}/tests/gdoi_load
removed=10.1.64.50
log=$NETLAB_DIR/members.log # The line formats are in tests/torture/load.h.

eval "original_$(declare -f netlab_ksd_conf)"
netlab_ksd_conf() {
    original_netlab_ksd_conf "$@"
    sed -i 's/identity = 3333;/& protocol = "gikev2";/' "$NETLAB_DIR/ksd$1.conf"
}
# distinct COUNT CONDITION FIELD: the lines that meet the awk condition have COUNT different values in that field.
distinct() {
    [ "$(awk -v removed=$removed -v old="${old:-}" -v new="${new:-}" "$2 { print \$$3 }" "$log" | sort -u | wc -l)" = "$1" ]
}
api_is() { netlab_api "$1" "$2" | json_test "$3" > /dev/null; }
remove() {
    netlab_in ks2 curl -fsS --unix-socket "$NETLAB_DIR/ks2.data/ksd.sock" -H 'Content-Type: application/json' -d '{}' \
        "http://localhost/v1/groups/G1/members/$removed/remove" | json_test .was_registered > /dev/null
}

netlab_up 1 3
netlab_crowd 1
netlab_psk > /dev/null
require "three key servers form one cluster" netlab_cluster 3
netlab_start members gm1 "$load" -S 10.1.11.2,10.1.12.2,10.1.21.2 -f 10.1.64.1 -n 100 -t 100 -c 8 -T 20000 -2 100 -k "$NETLAB_DIR/psk"
require "100 members register" netlab_wait 30 distinct 100 '/^R/' 4
check "each server holds some of their IKE SAs" distinct 3 '/^R/' 5
require "all have the same traffic key" distinct 1 '/^R/ && NF == 8' 8
old=$(awk '/^R/ { print substr($8, 1, 8); exit }' "$log")

require "a member is removed through the API" remove
require "99 members receive a new key" netlab_wait 15 distinct 99 '/^I/ && NF > 6 && $NF !~ "^" old' 3
new=$(awk '/^I/ && NF > 6 { key = $NF } END { print key }' "$log")
check "it is the same key" distinct 99 '/^I/ && $NF == new' 3
check "99 members are told to delete the old key" netlab_wait 15 distinct 99 '/^I/ && index($5, old)' 3
for seq in $(awk '/^I/ { print $4 }' "$log" | sort -un); do
    check "rekey $seq has 99 acknowledgements" netlab_wait 15 api_is 1 /v1/groups/G1/rekeys \
        ".rekeys[] | select(.seq == $seq) | .done and .members == 99 and .acked == 99"
done
check "the removed member's IKE SA is deleted" netlab_wait 10 distinct 1 '/^L/ && $3 == removed && $4 == "deleted"' 3
check "each server refuses its registration" netlab_wait 10 distinct 3 '/^F/ && $3 == removed && $5 == "AUTHORIZATION_FAILED"' 4
check "it received no rekey" distinct 0 '/^I/ && $3 == removed' 3
check "no other member lost its IKE SA or failed to register" distinct 0 '/^[LF]/ && $3 != removed' 3
check "no member registered again" distinct 100 '/^R/' 0
check "every rekey could be decoded" distinct 0 '/^E/' 0
for n in 1 2 3; do
    check "server $n lists 99 members" api_is $n /v1/groups/G1 '.member_count == 99'
done

check "the member is admitted again" netlab_ksctl 1 members admit G1 $removed
check "it registers and gets only the new key" netlab_wait 10 distinct 1 '/^R/ && $4 == removed && NF == 8 && $8 == new' 4
e2e_end
