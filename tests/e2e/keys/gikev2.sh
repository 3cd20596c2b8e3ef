#!/usr/bin/env bash
# A GDOI and a G-IKEv2 member share a group on three servers: in-band rekeys under traffic, a group reset, failover,
# multicast rekeys, and the move to G-IKEv2 alone with a PPK and without IKEv1.
set -u
E2E=qg2
NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
# shellcheck source=tests/lib/gikev2.sh
. "$(dirname "$0")/../../lib/gikev2.sh"
gm2=10.1.14.2

netlab_up 2 3
e2e_one_lan ks1 ks2 ks3 gm1 gm2
netlab_psk > /dev/null
(umask 077 && od -An -N32 -tx1 /dev/urandom | tr -d ' \n' > "$NETLAB_DIR/ppk")
ppk="{ id = \"lab\"; secret_file = \"$NETLAB_DIR/ppk\"; }"
NETLAB_IKE="ppk = ( $ppk );"
require "three key servers form a cluster" netlab_cluster 3
netlab_gm_conf 1 10.1.11.2
netlab_gm_conf 2 10.1.12.2 10.1.21.2 10.1.11.2
use_gikev2 2
echo 'request_timeout_s = 3;' >> "$NETLAB_DIR/gm2.conf"
netlab_start_gm 1
netlab_start_gm 2
check "G-IKEv2 is off by default" netlab_wait 30 e2e_log_at_least gm2 GM_KS_DEAD 1
check "the group allows both protocols" change_group 1 '{"protocol": "both"}'
require "both members register" netlab_wait 30 eval 'netlab_registered 1 && netlab_registered 2'
check "the API shows each member's protocol" api_json 1 /v1/groups/G1/members '[.members[].protocol] == ["gdoi", "gikev2"]'
netlab_ksctl 1 policy show | sed 's/protocol = "both"/protocol = "gikev2"/' > "$NETLAB_DIR/stricter.conf"
check "a dry run names the member that G-IKEv2 alone would evict" \
    grep -q '10.1.13.2 .*evicted.*only G-IKEv2' <(netlab_ksctl 1 policy apply "$NETLAB_DIR/stricter.conf" --dry-run)
netlab_stop gm2
netlab_start_gm 2
require "after a restart, gm2 registers at a secondary" netlab_wait 30 member_is 2 $gm2 '.registered_here and .registrations == 2'
check "the server lists its IKE SA" grep -q "$gm2.*READY" <(netlab_ksctl 2 show crypto ikev2 sa)
check "and so does the member" netlab_wait 10 eval 'agent 2 show crypto ikev2 sa | grep -q "10.1.12.2.*READY"'
check "show crypto gkm names the protocol" grep -q 'Group Type.*G-IKEv2' <(netlab_ksctl 1 show crypto gkm ks members)
check "the member reports its data path" netlab_wait 10 member_is 1 $gm2 '.datapath.state == "works"'

netlab_wait 10 reaches 1 2
start_ping
for n in 1 2 3; do
    check "rekey $n" rekey 1
    check "both members acknowledge it" api_json 1 /v1/groups/G1 '.last_rekey.acked == 2 and .last_rekey.silent == 0'
done
check "nobody has registered again" [ "$(registrations 1) $(registrations 2)" = "1 2" ]
stop_ping "no packet is lost during three rekeys"

check "longer retransmission intervals" change_group 1 '{"rekey": {"retransmit_s": 8, "retransmit_count": 2}}'
start_ping
netlab_stop ksd2 KILL
check "a rekey while the member's server is dead" rekey 1
check "the member moves to another server" netlab_wait 10 has_registered 2 3
stop_ping "no packet is lost meanwhile"
netlab_start ksd2 ks2 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd2.conf"
check "the server returns" netlab_wait 30 netlab_api 2 /readyz
netlab_stop gm2
sed -i 's/^servers = .*/servers = ( "10.1.21.2", "10.1.12.2" );/' "$NETLAB_DIR/gm2.conf"
netlab_start_gm 2
check "the member registers at the third server" netlab_wait 20 eval 'agent 2 show crypto ikev2 sa | grep -q "10.1.21.2.*READY"'
before=$(registrations 2)
netlab_stop ksd3
check "a server that stops hands its members over" e2e_within 8 has_registered 2 $((before + 1))
netlab_start ksd3 ks3 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd3.conf"

check "the group switches to multicast" change_group 1 \
    '{"rekey": {"transport": "multicast", "address": "239.1.1.1", "retransmit_s": 1}}'
check "the G-IKEv2 member fetches a Rekey SA" netlab_wait 30 eval 'agent 2 show crypto gkm rekey sa detail | grep -q Multicast'
start_ping
check "a multicast rekey" rekey 1
seq=$(netlab_api 1 /v1/groups/G1 | jq .last_rekey.seq)
for n in 1 2; do
    check "gm$n takes it from the multicast group" e2e_log_at_least gm$n "GM_RECV_REKEY.* to 239.1.1.1 with seq # $seq\$" 1
done
stop_ping "no packet is lost with multicast"
before=$(registrations 2)
check "the group switches back" change_group 1 '{"rekey": {"transport": "unicast", "address": null, "port": null}}'
check "the G-IKEv2 member returns to in-band rekeys" netlab_wait 40 has_registered 2 $((before + 1))

for n in 1 2; do
    netlab_stop gm$n
    echo "ppk = $ppk;" >> "$NETLAB_DIR/gm$n.conf"
done
use_gikev2 1
netlab_start_gm 1
netlab_start_gm 2
check "both members use G-IKEv2 and the PPK" netlab_wait 30 api_json 1 /v1/groups/G1/members '[.members[].ppk] == [true, true]'
netlab_wait 10 reaches 1 2
before=$(registrations 1)
start_ping
check "the group requires both" change_group 1 '{"protocol": "gikev2", "require_ppk": true}'
check "which resets it" netlab_wait 30 has_registered 1 $((before + 1))
stop_ping "no packet is lost in the reset"

netlab_stop gm1
sed -i '/^ppk/d' "$NETLAB_DIR/gm1.conf"
netlab_start_gm 1
check "a member without the PPK is refused" netlab_wait 10 e2e_log_at_least ksd1 'KS_GM_PROTOCOL.*post-quantum' 1
check "the server's status names the cause" netlab_wait 10 eval 'netlab_ksctl 1 status | grep "wrong key protocol"'
check "the member has no keys" eval '! netlab_registered 1'
netlab_stop gm1
sed -i '/^protocol/d; s/10.1.11.2/10.1.12.2/' "$NETLAB_DIR/gm1.conf"
netlab_start_gm 1
check "a GDOI member is refused" netlab_wait 10 e2e_log_at_least ksd2 'KS_GM_PROTOCOL.*only G-IKEv2' 1
sed -i 's/^ike = {/& ikev1 = false;/' "$NETLAB_DIR/ksd2.conf"
kill -HUP "$(cat "$NETLAB_DIR/ksd2.pid")"
check "a reload disables IKEv1" netlab_wait 20 e2e_log_at_least ksd2 'IKEv1 is disabled' 1
check "the group returns to GDOI" change_group 1 '{"protocol": "gdoi", "require_ppk": false}' '?readmit=true'
check "so the server without IKEv1 is not ready" netlab_wait 10 eval 'netlab_ksctl 2 show readyz | grep ike.ikev1'
check "and logs why" netlab_wait 10 e2e_log_at_least ksd2 'KS_SETTINGS_CONFLICT.*ike.ikev1' 1
check "the servers hold the same state" netlab_wait 20 netlab_same 1 2 3

check "the group allows G-IKEv2 again" change_group 1 '{"protocol": "both"}' '?readmit=true'
netlab_stop gm2
netlab_start_gm 2
# shellcheck disable=SC2317 # It is called through check.
session_at() { agent 2 show crypto ikev2 sa | grep -q "$1.*READY"; }
check "the member has a session with the third server" netlab_wait 20 session_at 10.1.21.2
check "that server is removed" netlab_wait 10 netlab_ksctl 1 cluster remove "$(cat "$NETLAB_DIR/ks3.data/node.id")"
# The member tries the next server in its list, unless the primary has just sent it a liveness hint.
check "it hands its member over" netlab_wait 5 session_at '10.1.1[12].2'
e2e_end
