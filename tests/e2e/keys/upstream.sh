#!/usr/bin/env bash
# Beside other key servers: ours registers as a member at one that is none of its cluster, and shows what that one tells members. A
# single ksd plays the other one; nothing in the messages tells it apart from another make.
set -u
E2E=qup NETLAB_CROWD=10.1.12.2
. "$(dirname "$0")/../../lib/e2e.sh"

probe() { netlab_ksctl 2 upstream probe G1 10.1.11.2 > "$NETLAB_DIR/told" 2>&1; }
told() { grep -q -- "$1" "$NETLAB_DIR/told" || { cat "$NETLAB_DIR/told"; return 1; }; }
refused() { # TEXT: the probe fails, and says so
    probe && return 1
    told "$1"
}
spi_there() { netlab_api 1 /v1/groups/G1/policy | jq -r '.teks[0].spi'; }

netlab_up 1 2
netlab_psk > /dev/null
NETLAB_GROUP='replay = { window_ms = 0; };' netlab_ksd_conf 1
netlab_ksd_conf 2
for n in 1 2; do netlab_start ksd$n ks$n "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$n.conf"; done
check "the other key server is ready" netlab_wait 30 netlab_api 1 /readyz
require "ours is ready" netlab_wait 30 netlab_api 2 /readyz

check "it tells its policy" netlab_wait 10 probe
cat "$NETLAB_DIR/told"
check "the audit trail has that somebody asked" bash -c "ip netns exec $(netlab_ns ks2) '$NETLAB_BIN/ksctl' audit | grep -q 'done .*upstream/probe'"
check "its key, by its SPI" told "SPI $(spi_there)"
check "its entries" told 'permit 192.168.0.0/16 192.168.0.0/16'
check "nothing is in the way of handing that on" told 'supports the whole policy'
check "it has one more member: us" bash -c "ip netns exec $(netlab_ns ks1) curl -fsS http://127.0.0.1:8480/v1/groups/G1/members | json_test '.members[0].identity == \"10.1.12.2\"'"
check "as JSON, without keys" bash -c "ip netns exec $(netlab_ns ks2) '$NETLAB_BIN/ksctl' json upstream probe G1 10.1.11.2 | json_test '.teks[0].transform == \"aes256-sha256\" and .findings == []'"
check "our own group is as it was" [ "$(netlab_api 2 /v1/groups/G1 | jq .member_count)" = 0 ]

# The other server gets a dialect. The settings that the probe prints must give our group the same one.
other() { netlab_ksctl 1 "$@" > /dev/null; }
dialect_of() { netlab_api "$1" /v1/groups/G1 | jq -cS .config.dialect; }
has_dialect() { dialect_of 1 | json_test .omit_gap; }
is_waiting() { netlab_ksctl 2 json upstream result G1 2> /dev/null | json_test '.state == "waiting"'; }
same_dialect() { [ "$(dialect_of 1)" = "$(dialect_of 2)" ]; }
add_to_group() { # SERVER SETTINGS
    sed -i "s|name = \"G1\";|& $2|" "$NETLAB_DIR/ksd$1.conf" && kill -HUP "$(cat "$NETLAB_DIR/ksd$1.pid")"
}
add_to_group 1 'dialect = { long_sak_id_length = true; omit_gap = true; bare_signature = true; };'
require "the other server uses a dialect" netlab_wait 15 has_dialect
netlab_ksctl 2 upstream probe G1 10.1.11.2 --wait 60 --report "$NETLAB_DIR/report" > "$NETLAB_DIR/told" 2>&1 &
waiting=$!
check "the probe waits for a rekey" netlab_wait 15 is_waiting
other rekey G1
check "it ends after the rekey" wait $waiting
check "the rekey shows the form of the signature" told 'RSA signature  *without DigestInfo'
check "a KEK change has not been observed" told 'Key packet of a new KEK  *unknown'
check "the report has the rekey's structure" json_test '.messages[-1][0] | startswith("GROUPKEY-PUSH")' < "$NETLAB_DIR/report"
add_to_group 2 "$(grep '^  dialect = ' "$NETLAB_DIR/told")"
check "the printed settings select the same dialect" netlab_wait 15 same_dialect

# what would part the members of the two
sed -i 's|src = "192.168.0.0/16"|src = "10.0.0.0/8"|' "$NETLAB_DIR/ksd1.conf"
netlab_ksctl 1 reload --yes > /dev/null
other_entries() { probe && told 'ACL differs from the local group'; }
check "other entries are found" netlab_wait 15 other_entries

# and why not
sed -i 's|"10.1.12.2"|"10.1.12.9"|' "$NETLAB_DIR/ksd1.conf"
kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
check "a group that does not have us refuses, and that is told" netlab_wait 15 refused 'refused'
netlab_stop ksd1
check "one that is not there, too" refused 'no answer'
check "an address without a pre-shared key is not asked" bash -c "! ip netns exec $(netlab_ns ks2) '$NETLAB_BIN/ksctl' upstream probe G1 10.9.9.9 > '$NETLAB_DIR/told' 2>&1"
check "with the reason" told 'no pre-shared key'
check "our members are served all the while" netlab_api 2 /readyz
e2e_end
