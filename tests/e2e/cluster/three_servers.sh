#!/usr/bin/env bash
# Three key servers, one truth: they form by tokens, members register at different ones, the primary is killed and then cut off.
set -u
E2E=qth
. "$(dirname "$0")/../../lib/e2e.sh"

now_ms() { local t=${EPOCHREALTIME/./}; echo $((t / 1000)); }
members_at() { netlab_api "$1" /v1/groups/G1/members | json_test ".members | length == $2"; }
seq_at() { netlab_api "$1" /v1/groups/G1 | jq '.seq'; }
seq_is() { [ "$(seq_at "$1")" = "$2" ]; }
seq_beyond() { [ "$(seq_at "$1")" -gt "$2" ]; }
rekey_at() { netlab_ksctl "$1" rekey G1; }
registered_again() { e2e_log_at_least "$1" GM_REGS_COMPL "$2"; }
primaries_are() { [ "$(for n in 1 2 3; do netlab_is_primary "$n" > /dev/null 2>&1 && echo -n "$n"; done)" = "$1" ]; }

NETLAB_QUICK=1
NETLAB_API='listen = [ "127.0.0.1", "0.0.0.0" ];' # and by TLS from everywhere
e2e_start_three
for n in 1 2 3; do check "ks$n knows both members" netlab_wait 5 members_at $n 2; done
check "hosts behind them answer each other" netlab_in h1 ping -q -c 5 -i 0.05 -W 3 192.168.14.10
check "a rekey" rekey_at 1
check "which both members acknowledge" netlab_wait 20 e2e_log_at_least ksd1 'REKEY_DONE.* 2 acknowledged' 1
check "the three hold the same state" netlab_wait 10 netlab_same 1 2 3
check "programs for routers read the show commands, with the API's values" \
    netlab_in ks1 python3 -B "$root/tests/interop/shows_live.py" "$NETLAB_BIN/ksctl" "$NETLAB_BIN/gm-agent" "$NETLAB_DIR/gm1.conf"
seq=$(seq_at 2)
check "a secondary makes a signing key" netlab_ksctl 2 signing-key rotate
check "which a rekey brings to the members" netlab_wait 30 seq_beyond 1 "$seq"

# From another machine, with a token: made at one key server, good at all of them.
cd "$NETLAB_DIR" || exit 1
umask 077
netlab_ksctl 1 cluster authority > ca.pem
netlab_ksctl 1 token create noc --role operator --expires 1h > noc 2> /dev/null
netlab_ksctl 2 token create see --role viewer > see 2> /dev/null
from_afar() { # N TOKEN WORDS...: key server N, asked by the machine of another one
    local n=$1 token=$2
    shift 2
    netlab_in "ks$((n % 3 + 1))" "$NETLAB_BIN/ksctl" -s "https://$(netlab_ks_net "$n").2:8443" --ca ca.pem --token-file "$token" "$@" 2>&1
}
afar_says() { local pattern=$1; shift; from_afar "$@" | grep -Eq -- "$pattern"; }
curl_members() {
    [ "$(netlab_in ks1 curl -sS --cacert ca.pem -H "Authorization: Bearer $(cat see)" "https://$(netlab_ks_net 3).2:8443/v1/groups/G1/members" |
        jq '.members | length')" = 2 ]
}
check "a token counts at another key server" netlab_wait 5 curl_members
check "a viewer sees" afar_says '^see, viewer, from 10\.1\.' 2 see show user
check "and may not rekey" afar_says 'see has the role viewer; this request requires operator' 1 see rekey G1
check "an operator may, at any of them" netlab_wait 10 from_afar 3 noc rekey G1
trail_says() { netlab_ksctl "$1" audit | grep -Eq -- "$2"; }
check "the refusal is in the trail" netlab_wait 5 trail_says 3 'refused see \(viewer\) from 10\.1\..*rekey'
check "and what was done, with its end" netlab_wait 5 trail_says 2 'done    noc \(operator\) from 10\.1\..*rekey'
whole() { [ "$(for n in 1 2 3; do netlab_ksctl $n audit verify; done | sort -u | grep -c '^Audit log intact')" = 1 ]; }
check "the three have the same trail, and it is whole" netlab_wait 10 whole
check "a token is revoked at one" netlab_ksctl 3 token revoke see
check "and good at none" netlab_wait 5 afar_says 'The token is invalid' 1 see show user
panels() {
    local n
    for n in 1 2 3; do netlab_api $n /metrics > "$NETLAB_DIR/metrics$n" || return 1; done
    python3 "$root/tests/lib/panels.py" "$root/deploy/monitoring/grafana.json" "$NETLAB_DIR"/metrics[123] > "$NETLAB_DIR/panels.json" || return 1
    ! command -v promtool > /dev/null || promtool test rules "$NETLAB_DIR/panels.json"
}
check "each query of the dashboard has data of theirs" netlab_wait 15 panels
ask_once() { # N: a rekey, asked for with the same key each time
    netlab_in "ks$1" curl -sS --cacert ca.pem -H "Authorization: Bearer $(cat noc)" -H 'Idempotency-Key: 8e03978e' -X POST \
        "https://$(netlab_ks_net "$1").2:8443/v1/groups/G1/rekey"
}
asked=$(ask_once 1)
same_answer() { [ -n "$asked" ] && [ "$(ask_once 3)" = "$asked" ]; }
seq=$(jq .seq <<< "$asked") # The rekey may still be queued behind the previous one, so the group does not show this number yet.
# The response is committed just after it is sent. A server that is killed in between leaves only the operation.
check "another key server repeats the response" netlab_wait 10 same_answer

# kill -9 of the primary
start=$(now_ms)
netlab_stop ksd1 KILL
check "another one becomes primary" netlab_wait 15 netlab_is_primary 2
check "who lost the answer to a rekey gets it from another one" netlab_wait 10 same_answer
check "and it is made" netlab_wait 30 seq_is 2 "$seq"
operation_is() { netlab_ksctl 3 show operation "$(jq .operation <<< "$asked")" | grep -q "^Operation .*: rekey of group G1, $1\$"; }
check "any of them says how it ended" netlab_wait 20 operation_is done
operation_is_listed() { netlab_ksctl 3 show operations | grep -q "^Operation $(jq .operation <<< "$asked"): rekey of group G1, done\$"; }
check "and lists it" operation_is_listed
echo "# kill -9 of the primary -> new primary: $(($(now_ms) - start)) ms"
check "the next rekey happens" netlab_wait 10 rekey_at 2
echo "# kill -9 of the primary -> next rekey committed: $(($(now_ms) - start)) ms"
check "its number is the next one" netlab_wait 10 seq_is 3 $((seq + 1))
netlab_stop gm2
before=$(e2e_log_count gm2 GM_REGS_COMPL)
start=$(now_ms)
netlab_start_gm 2
check "the next registration happens" netlab_wait 20 registered_again gm2 $((before + 1))
echo "# registration with two of three servers: $(($(now_ms) - start)) ms from the agent's start"
check "hosts answer each other still" netlab_wait 10 netlab_in h1 ping -q -c 3 -i 0.05 -W 1 192.168.14.10

# it comes back
netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
check "the killed one is ready again" netlab_wait 20 netlab_api 1 /readyz
check "and the other stays primary, though its priority is lower" netlab_wait 5 primaries_are 2
check "the three hold the same state again" netlab_wait 10 netlab_same 1 2 3

# the primary is cut off
seq=$(seq_at 2)
ip -n "$(netlab_ns wan)" link set ks2 down
start=$(now_ms)
check "the majority elects: the best of the two" netlab_wait 15 netlab_is_primary 1
echo "# cut link of the primary -> new primary: $(($(now_ms) - start)) ms"
check "the one that is cut off makes no key" bash -c "! ip netns exec $(netlab_ns ks2) $NETLAB_BIN/ksctl rekey G1 2>/dev/null"
check "and says so: committed keys only" netlab_wait 10 bash -c "ip netns exec $(netlab_ns ks2) curl -sS http://127.0.0.1:8480/readyz | grep -q 'minority: serving committed keys until'"
role_at() { netlab_ksctl "$1" show crypto gdoi ks coop | sed -n 's/.*Local KS Role: \([A-Za-z]*\).*/\1/p'; }
check "and is Secondary, in coop as in readyz" [ "$(role_at 2) $(netlab_ksctl 2 show readyz | sed -n 's/^Role *: //p')" = "Secondary Secondary" ]
check "the majority makes one" netlab_wait 10 rekey_at 1
check "the one that is cut off has the old number" same_value "$(seq_at 2)" "$seq"
check "the majority the next one" netlab_wait 10 seq_is 1 $((seq + 1))
ip -n "$(netlab_ns wan)" link set ks2 up
check "healed: ready again" netlab_wait 20 netlab_api 2 /readyz
check "healed: one truth" netlab_wait 15 netlab_same 1 2 3
check "healed: the number of the majority" [ "$(seq_at 2)" = $((seq + 1)) ]
check "healed: one primary" netlab_wait 5 primaries_are 1

# the third is lost with its disk
node_at() { netlab_api 1 /v1/cluster | jq -r ".nodes[] | select(.address == \"$1\") | .node_id"; }
remove() { netlab_ksctl 1 cluster remove "$(node_at 10.1.21.2)"; }
netlab_stop ksd3 KILL
check "a third that is lost is removed" netlab_wait 15 remove
check "two voters are left" netlab_wait 10 netlab_voters 1 2
rm -rf "$NETLAB_DIR/ks3.data"
netlab_start ksd3 ks3 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd3.conf" --join "$(netlab_ksctl 1 cluster token)"
check "a new one takes its place" netlab_wait 20 netlab_api 3 /readyz
check "three voters again" netlab_wait 10 netlab_voters 1 3
check "with one truth" netlab_wait 10 netlab_same 1 2 3
level=$(sed -n 's/^ *CLUSTER_LEVEL = \([0-9]*\),.*/\1/p' "$root/storage/levels.h")
levels() {
    netlab_api "$1" /v1/cluster |
        json_test --argjson level "$level" '.level == $level and (.nodes | length == 3) and all(.nodes[]; .level == $level)'
}
for ks in 1 2 3; do
    check "server $ks shows the cluster and all builds at level $level" netlab_wait 5 levels "$ks"
done
netlab_ksctl 1 cluster status
netlab_ksctl 2 show crypto gdoi ks coop
e2e_end
