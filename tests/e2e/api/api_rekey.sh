#!/usr/bin/env bash
# The REST API and ksctl of a running key server with two members: what they show is what happened, and a rekey that is asked
# for by either is committed, pushed and acknowledged.
# Checks "Trust boundaries" (docs/security/model.md): an ordinary local user without a token can only read.
set -u
E2E=qap
. "$(dirname "$0")/../../lib/e2e.sh"

NETLAB_QUICK=1
e2e_start_ksd() { # a key of RSA takes seconds to make on a busy machine, and an answer is not waited for so long
    sed -i 's/algorithm = "rsa"; bits = 2048;/algorithm = "ecdsa256";/' "$NETLAB_DIR/ksd1.conf"
    # Several commands must fit between two rekeys.
    sed -i 's/activation_s = 1; deactivation_s = 2;/activation_s = 3; deactivation_s = 6;/' "$NETLAB_DIR/ksd1.conf"
    netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
}
e2e_start 7200 86400
api() { netlab_api 1 "$1" 2>/dev/null; }
field() { api "$1" | jq -r "$2"; }
is() { [ "$(field "$1" "$2")" = "$3" ]; }
ks() { netlab_in ks1 "$@"; }

# Another user of this machine sees, and changes nothing.
nobody() { ks setpriv --reuid=65534 --regid=65534 --clear-groups "$@"; }
as_nobody() { nobody curl -s -o "$NETLAB_DIR/answer" -w '%{http_code}' "$@"; }
chmod 0755 "$NETLAB_DIR"
: > "$NETLAB_DIR/answer" && chmod 0666 "$NETLAB_DIR/answer"
check "any user may read the group" [ "$(as_nobody http://127.0.0.1:8480/v1/groups/G1)" = 200 ]
for act in v1/cluster/tokens v1/cluster/backup v1/groups/G1/rekey; do
    check "but not POST /$act" [ "$(as_nobody -X POST "http://127.0.0.1:8480/$act")" = 403 ]
done
check "nor by the socket" [ "$(as_nobody --unix-socket "$(jq -r .socket "$NETLAB_DIR/answer")" -X POST http://localhost/v1/groups/G1/rekey)" = 000 ]
check "ksctl tells that user what it takes" bash -c "! ip netns exec $NETLAB-ks1 setpriv --reuid=65534 --regid=65534 --clear-groups \
    '$NETLAB_BIN/ksctl' rekey G1 2>&1 | grep -q 'permission denied; run as root' && exit 1; exit 0"

check "readyz says primary" is /readyz .primary true
check "livez is 200" api /livez
check "the group by name" is /v1/groups/G1 '[.name, .identity, (.member_count | tostring)] | join(" ")' "G1 3333 2"
check "members by address" is /v1/groups/G1/members/10.1.13.2 .endpoint 10.1.13.2:848

before=$(field /v1/groups/G1 .seq)
spi=$(field /v1/groups/G1/policy '.teks[-1].spi')
check "ksctl rekey is committed" bash -c "[ \"\$(ip netns exec $NETLAB-ks1 $NETLAB_BIN/ksctl rekey G1)\" = \
    'Rekey of group G1 committed with seq # $((before + 1))' ]"
check "the sequence number is that one at once" is /v1/groups/G1 .seq $((before + 1))
check "there is a new key" bash -c "[ '$(field /v1/groups/G1/policy '.teks[-1].spi')' != '$spi' ]"
check "both members acknowledge it" netlab_wait 20 is /v1/groups/G1/rekeys '.rekeys[0] | [.seq, .acked, .silent] | join(" ")' \
    "$((before + 1)) 2 0"
check "and took the new key" netlab_wait 10 e2e_log_at_least gm1 SA_TEK_UPDATED 1
post() { ks curl -s --unix-socket "$NETLAB_DIR/ks1.data/ksd.sock" -o "$NETLAB_DIR/answer" -w '%{http_code}' -X POST "http://localhost$1"; }
check "POST answers 202" [ "$(post /v1/groups/G1/rekey)" = 202 ]
check "with the next number" [ "$(jq .seq "$NETLAB_DIR/answer")" = $((before + 2)) ]
check "both acknowledge that as well" netlab_wait 20 is /v1/groups/G1/rekeys '.rekeys[0] | [.seq, .acked] | join(" ")' "$((before + 2)) 2"

# the key that signs rekeys
signing_is() { is /v1/groups/G1/policy .kek.signing_version "$1"; }
acked() { is /v1/groups/G1/rekeys '.rekeys[0] | [.seq, .acked, .silent] | join(" ")' "$1 2 0"; }
rotate() { post /v1/signing-key/rotate; }
registrations() { echo $(($(e2e_log_count gm1 GM_REGS_COMPL) + $(e2e_log_count gm2 GM_REGS_COMPL))); }
registered=$(registrations)
kek=$(field /v1/groups/G1/policy .kek.spi)
kill -STOP "$(cat "$NETLAB_DIR/gm2.pid")" # its acknowledgement is waited for, and the next rekey with it
check "a rekey is on its way" netlab_ksctl 1 rekey G1
check "meanwhile ksctl rotates the signing key" [ "$(netlab_ksctl 1 signing-key rotate)" = 'Signing key version 2 committed; a KEK rekey delivers it to each group' ]
check "the KEK is as before" same_value "$(field /v1/groups/G1/policy .kek.spi)" "$kek"
check "a second rotation is refused while the group has the key before" [ "$(rotate)" = 409 ]
check "and the problem says why" json_test '.type == "urn:quorate:problem:rotation-unfinished" and .error == "STATE" and (.detail | test("KEK"))' < "$NETLAB_DIR/answer"
check "ksctl shows that and fails" bash -c "ip netns exec $NETLAB-ks1 $NETLAB_BIN/ksctl signing-key rotate 2>&1 | grep -q 'retry after its KEK rekey'"
kill -CONT "$(cat "$NETLAB_DIR/gm2.pid")"
check "then a KEK brings the new key" netlab_wait 60 signing_is 2
check "it is another KEK" different_value "$(field /v1/groups/G1/policy .kek.spi)" "$kek"
seq=$(field /v1/groups/G1 .seq)
check "both members acknowledge that rekey" netlab_wait 30 acked "$seq"
check "the first took the new KEK" netlab_wait 10 e2e_log_at_least gm1 SA_KEK_UPDATED 1
check "and the second" netlab_wait 10 e2e_log_at_least gm2 SA_KEK_UPDATED 1
check "a rekey that the new key signs" netlab_ksctl 1 rekey G1
check "is acknowledged by both" netlab_wait 30 acked $((seq + 1))
check "nobody had to register again" [ "$(registrations)" = "$registered" ]
check "the next rotation is accepted now" [ "$(rotate)" = 202 ]
check "with the next version" [ "$(jq .signing_version "$NETLAB_DIR/answer")" = 3 ]
check "and reaches the members as well" netlab_wait 30 acked $((seq + 2))

check "ks members in the router's words" bash -c "ip netns exec $NETLAB-ks1 $NETLAB_BIN/ksctl show crypto gdoi ks members | \
    grep -qx 'Group Member ID    : 10.1.13.2  GM Version: [0-9.]*'"
check "the key server's address stands there" [ "$(netlab_ksctl 1 show crypto gdoi ks members | grep -cx ' Key Server ID     : 10.1.11.2')" = 2 ]
check "phase-1 SAs in the router's words" [ "$(netlab_ksctl 1 show crypto isakmp sa | grep -Ec '^10\.1\.11\.2 +10\.1\.1[34]\.2 +GDOI_IDLE +[0-9]+ ACTIVE$')" = 2 ]
check "both keys are listed" [ "$(netlab_ksctl 1 show crypto gdoi ks policy | grep -c 'TEK POLICY')" -ge 2 ]
check "events name the rekey" bash -c "ip netns exec $NETLAB-ks1 $NETLAB_BIN/ksctl show events | grep -q 'KS_SEND_UNICAST_REKEY.* seq # $((before + 2))\$'"
check "an unknown group is refused" bash -c "ip netns exec $NETLAB-ks1 $NETLAB_BIN/ksctl rekey G9; [ \$? = 1 ]"
says() { ip netns exec "$NETLAB-ks1" "$NETLAB_BIN/ksctl" "${@:2}" 2>&1 | grep -q "$1"; }
check "who was not put out is no member" says 'Member not found: 10.1.13.2 is not barred from group G1' members admit G1 10.1.13.2
check "nor was anybody enrolled" says 'Member not found: no member is enrolled at address 10.9.9.9' enrol revoke 10.9.9.9
check "an unknown key server is none" says 'Key server not found: ' cluster remove 000102030405060708090a0b0c0d0e0f
check "the only one stays primary" says 'no other key server is eligible to be primary' cluster step-down
check "nothing listens towards the members" bash -c "! ip netns exec $NETLAB-gm1 curl -s -m 2 http://10.1.11.2:8480/livez"
etag=$(ks curl -si http://127.0.0.1:8480/v1/groups/G1 | sed -n 's/^[Ee][Tt]ag: //p' | tr -d '\r')
check "an unchanged state is 304" bash -c "[ \$(ip netns exec $NETLAB-ks1 curl -s -o /dev/null -w '%{http_code}' \
    -H 'If-None-Match: $etag' http://127.0.0.1:8480/v1/groups/G1/members) = 304 ]"
has_no_etag() { local reply; reply=$(ks curl -fsi "http://127.0.0.1:8480$1") && ! grep -qi '^etag:' <<< "$reply"; }
check "rekey progress changes without a commit, so it has no ETag" has_no_etag /v1/groups/G1/push
check "a foreign Host is refused" e2e_direct 1 bash -c "[ \$(ip netns exec $NETLAB-ks1 curl -s -o /dev/null -w '%{http_code}' \
    -H 'Host: evil.example.net' http://127.0.0.1:8480/v1/groups) = 421 ]"
completes_group() {
    netlab_in ks1 env "PATH=$NETLAB_BIN:$PATH" bash -c '. <(ksctl completion bash)
        COMP_LINE="ksctl -s http://127.0.0.1:8480 rekey G" COMP_POINT=99 _quorate_complete; [ "${COMPREPLY[*]}" = G1 ]'
}
check "bash completes group names from the server" completes_group
netlab_stop ksd1
check "without a server ksctl says so" e2e_direct 1 bash -c "ip netns exec $NETLAB-ks1 $NETLAB_BIN/ksctl show groups; [ \$? = 3 ]"
e2e_end
