#!/usr/bin/env bash
# Access control and the audit log on a three-server cluster that starts on the previous release and is upgraded
# one server at a time.
set -u
umask 077
E2E=qaccess
NETLAB_API='listen = [ "127.0.0.1", "0.0.0.0" ];'
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
released=$("$root/tests/lib/released.sh") || exit 1

# Requests go to key server $at.
at=1
url() { echo "https://$(netlab_ks_net "$at").2:8443"; }
https() { netlab_in "ks$at" curl -s --noproxy '*' -m 60 --cacert "$dir/ca.pem" "$(url)$1" "${@:2}"; }
api() { # USER METHOD PATH [CURL_OPTION...]
    https "$3" -X "$2" -H "Authorization: Bearer $(cat "$dir/$1.token")" -H 'Content-Type: application/json' "${@:4}"
}
answers() { [ "$("${@:2}" -o /dev/null -w '%{http_code}')" = "$1" ]; }
ksctl_as() { netlab_ksctl "$at" -s "$(url)" --ca "$dir/ca.pem" --token-file "$dir/$1.token" "${@:2}"; }
token() { netlab_ksctl 1 token create "$1" --role "$2" > "$dir/$1.token" 2> /dev/null; }
prints() { "${@:2}" > "$dir/printed" 2>&1; grep -Eq -- "$1" "$dir/printed" || { head -n 5 "$dir/printed"; false; }; }
omits() { "${@:2}" > "$dir/out" && [ -s "$dir/out" ] && ! grep -Eq -- "$1" "$dir/out"; }
yields() { "${@:2}" | json_test -n "input | $1" > /dev/null; } # Tests the first JSON value.
audited() { netlab_wait 10 prints "$1" netlab_ksctl 1 audit; }
audited_times() { [ "$(netlab_ksctl 1 audit | grep -Eo -- "$2" | wc -l)" = "$1" ]; }
ended() { ! kill -0 "$(cat "$dir/$1.pid")" 2> /dev/null; }
reload() { kill -HUP "$(cat "$dir/ksd1.pid")"; }
restart() { netlab_stop "ksd$1"; netlab_start "ksd$1" "ks$1" "$QUORATE_BIN/ksd" -c "$dir/ksd$1.conf"; }
all_ready() { netlab_api 1 /readyz && netlab_api 2 /readyz && netlab_api 3 /readyz; }
upgrade() { # Only the third server is partitioned, so only it needs a short grace period.
    sed -i "s|^api = {|& partition_grace_s = $(($1 == 3 ? 2 : 30)); client_authority_file = \"$dir/clients.pem\";|" "$dir/ksd$1.conf"
    restart "$1" && netlab_wait 30 all_ready
}
stream() { # NAME CURL_OPTION...
    netlab_start "$1" "ks$at" curl -sNi --noproxy '*' --cacert "$dir/ca.pem" -H 'Accept: text/event-stream' \
        "$(url)/v1/events" "${@:2}"
    netlab_wait 10 grep -q '200 OK' "$dir/$1.log"
}
make_ca() { # NAME: a CA, and a client certificate from it for alice
    local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 300)
    "${new[@]}" -subj "/CN=$1" -keyout "$dir/$1.key" -out "$dir/$1.pem"
    "${new[@]}" -subj /CN=alice -CA "$dir/$1.pem" -CAkey "$dir/$1.key" -addext basicConstraints=CA:FALSE \
        -addext extendedKeyUsage=clientAuth -keyout - > "$dir/$1-alice.pem"
} 2> /dev/null

make_ca old
make_ca new
cp "$dir/old.pem" "$dir/clients.pem"
netlab_up 0 3
netlab_psk > /dev/null

# Data written by the release.
NETLAB_BIN=$released
require "the release forms a cluster" netlab_cluster 3
netlab_wait 10 token admin crypto-officer
token alice operator
token viewer viewer
token leaked viewer
netlab_ksctl 1 cluster authority > "$dir/ca.pem"
require "it changes the policy" netlab_wait 10 api alice PATCH '/v1/policy/groups/G1?author=carol' -f -d '{"tek": {"lifetime_s": 7000}}'
require "and audits the change" audited 'done .*7000'
history() { api admin GET /v1/policy/revisions | jq -c '.revisions[] | [.revision, .time, .author]'; }
history > "$dir/history"
api admin GET /v1/audit | jq -c '.records[]' > "$dir/records"
NETLAB_BIN=$QUORATE_BIN
require "one server is upgraded" upgrade 3
at=3 check "it denies a viewer's change" netlab_wait 10 answers 403 api viewer POST /v1/groups/mixed/rekey
check "the older servers store its audit record" audited 'refused viewer .*/mixed/'
check "the mixed cluster agrees on its state" netlab_wait 20 netlab_same 1 2 3
upgrade 2
require "all servers are upgraded" upgrade 1
# Raft leadership moves to the primary, and changes are rejected during that transfer.
require "the primary is the leader" netlab_wait 30 yields 'any(.nodes[]; .primary and .leader)' netlab_api 1 /v1/cluster
require "retention can be set" netlab_wait 30 netlab_ksctl 1 audit retention 730 128
check "the release's tokens work" netlab_wait 10 prints 'alice, operator' ksctl_as alice show user
check "its revisions are listed" cmp "$dir/history" <(history)
check "and open" yields '.groups[0].tek.lifetime_s == 7200' api admin GET /v1/policy/revisions/2
check "its audit records are unchanged" cmp "$dir/records" <(ksctl_as admin audit export | head -n "$(wc -l < "$dir/records")")
check "and verify" yields '.whole and .first == 1 and .retention.days == 730' api admin GET /v1/audit/check

# Roles.
touch "$dir/index"
openssl ca -gencrl -crldays 30 -md sha256 -cert "$dir/old.pem" -keyfile "$dir/old.key" -out "$dir/old.crl" \
    -name lab -config <(printf '[lab]\ndatabase = %s\n' "$dir/index") 2> /dev/null
netlab_ksctl 1 policy export | grep -v '^trust_anchors' > "$dir/policy.conf"
echo "trust_anchors = ( { name = \"members\"; file = \"$dir/old.pem\"; crl_file = \"$dir/old.crl\"; } );" >> "$dir/policy.conf"
check "an operator cannot add a trust anchor" netlab_wait 5 prints 'trust_anchors requires crypto-officer' ksctl_as alice policy apply "$dir/policy.conf"
check "a crypto officer can" ksctl_as admin policy apply "$dir/policy.conf"
ksctl_as alice policy export | sed 's/= 7000/= 3600/' > "$dir/policy.conf"
check "an operator exports, edits and applies" prints '3600, was 7000' ksctl_as alice policy apply "$dir/policy.conf"
put() { api alice GET /v1/policy | jq "$2" | answers "$1" api alice PUT "/v1/policy${3:-}" -d @-; }
check "an operator edits with GET and PUT" put 200 \
    '.groups[0].policy |= [range(40) | {action: "deny", src: "192.168.\(.).0/24", dst: "192.168.0.0/16"}] + .' '?author=bob'
for edit in '.psk = []' '.psk[0].names = ["x.example.net"]' '.trust_anchors = []' '.signing.bits = 3072' \
    '.psk[0] |= {peer, secret: "0123456789-0123456789-0123456789"}'; do
    check "an operator is denied $edit" put 403 "$edit"
done
check "a dry run is denied too" put 403 '.psk = []' '?dry_run=true'

# Audit records.
check "the history names the authenticated user" yields '.revisions[0].author == "alice"' api admin GET /v1/policy/revisions
check "every changed ACL entry is audited" netlab_wait 10 audited_times 40 'ACL entry [0-9]+ added: deny ip 192\.168\.[0-9]+\.0/24'
check "the denied dry run is audited" audited 'refused alice .*dry_run=true'
api viewer POST '/v1/groups/burst[1-100]/rekey' > /dev/null
check "every 403 of a burst is audited" netlab_wait 10 audited_times 100 'refused viewer .*/burst'
secret=$(cat "$dir/leaked.token")
https "/v1/KS_GM_REVOKED?x=$secret" > /dev/null
api alice POST "/v1/tokens/$secret/revoke" > /dev/null
check "a token in a URL is redacted" netlab_wait 10 audited_times 2 'ksd_\*\*\*'
check "in show tech too" omits "$secret" netlab_ksctl 1 show tech
check "it is neither stored nor logged" test -z "$(grep -rlF "$secret" "$dir"/ks?.data "$dir"/ksd?.log)"
check "an unauthenticated URL never reaches the log or its hooks" omits KS_GM_REVOKED cat "$dir/ksd1.log"
https '/v1/anonymous[1-20]' > /dev/null
check "excess unauthenticated requests are counted" audited 'more requests were not recorded individually'
check "a crypto officer sees audit events" prints API_AUDIT api admin GET '/v1/events?limit=512'
check "so does root" prints API_AUDIT netlab_api 1 '/v1/events?limit=512'
check "a viewer does not" omits 'API_(AUDIT|REFUSED|TOKEN)' api viewer GET '/v1/events?limit=512'
check "nor in traces" omits 'API_(AUDIT|REFUSED|TOKEN)' api viewer GET '/v1/event-traces?limit=4096' -f
check "the export continues from a cursor" cmp <(sed -n 4,5p "$dir/records") <(api admin GET '/v1/audit/export?after=3&limit=2')
check "in ksctl too" yields '.number == 4' ksctl_as admin audit export --after 3

# Revocation.
check "a viewer opens an event stream" stream by-token -H "Authorization: Bearer $secret"
check "a client certificate opens another" stream by-certificate --cert "$dir/old-alice.pem"
netlab_ksctl 2 token revoke leaked
check "revocation on another server ends the first" e2e_within 2 ended by-token
cp "$dir/new.pem" "$dir/clients.pem"
reload
check "replacing the client CA ends the second" e2e_within 3 ended by-certificate
check "the old CA is rejected" answers 401 https /v1/user --cert "$dir/old-alice.pem"
check "the new CA is accepted" answers 200 https /v1/user --cert "$dir/new-alice.pem"
echo damaged > "$dir/clients.pem"
reload
check "a damaged CA file leaves no CA trusted" e2e_within 2 answers 401 https /v1/user --cert "$dir/new-alice.pem"

mkdir "$dir/roots"
cp "$dir/ca.pem" "$dir/roots/ca-certificates.crt"
openssl rehash "$dir/roots"
with_system_root() { # Runs ksctl in a private mount namespace where the cluster CA is a system root.
    # shellcheck disable=SC2016
    netlab_in ks1 unshare -m sh -c 'mount --bind "$0" /etc/ssl/certs && exec "$@"' "$dir/roots" \
        "$QUORATE_BIN/ksctl" -s "$(url)" "$@" show livez
}
check "ksctl trusts the system roots by default" with_system_root
check "but not with --ca" prints certificate with_system_root --ca "$dir/new.pem"

# A partitioned server.
at=3
check "a stream is open on the third server" stream partitioned -H "Authorization: Bearer $(cat "$dir/admin.token")"
netlab_in wan ip route add blackhole "$(netlab_ks_net 3).2/32"
check "cut off, it stops accepting tokens" netlab_wait 15 answers 503 api admin GET /v1/audit
check "and ends the stream" e2e_within 2 ended partitioned
check "its web UI does not ask a known user to sign in" prints 'needsToken = false' api admin GET /page/access.js
check "it still serves metrics" answers 200 api viewer GET /metrics
check "root can enable debugging there" netlab_ksctl 3 debug crypto gdoi ks rekey event
restart 3
netlab_wait 30 https /livez -f
check "a restart does not renew the grace period" answers 503 api admin GET /v1/audit
netlab_in wan ip route del blackhole "$(netlab_ks_net 3).2/32"
check "reconnected, it accepts tokens" netlab_wait 30 answers 200 api admin GET /v1/audit
check "and commits the debug change to the audit log" audited 'done +root .*/v1/debug.*rekey event'
check "the log verifies" ksctl_as admin audit verify
check "all servers agree on their state" netlab_wait 20 netlab_same 1 2 3
e2e_end
