#!/usr/bin/env bash
# Group, ACL and branch resources as provisioning tools use them: with ksctl, and through the documented nginx configuration during a failover.
# gm1 is a branch, gm2 hosts nginx and gm3 is the workstation.
set -u
E2E=qpv
QUORATE_DESCRIBED=
NETLAB_QUICK=1
NETLAB_API='listen = [ "127.0.0.1", "0.0.0.0" ]; names = [ "quorate.example.net" ]; trusted_proxies = [ "10.1.14.2" ];'
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/npm.sh"
cd "$NETLAB_DIR" || exit 1
umask 077
proxy=https://10.1.14.2
servers=https://10.1.11.2:8443,https://10.1.12.2:8443,https://10.1.21.2:8443

ctl() { netlab_in gm3 "$NETLAB_BIN/ksctl" -s $servers --ca ca.pem --token-file "${user:-admin}.token" "$@"; }
api() { # METHOD PATH [CURL OPTION...]
    netlab_in gm3 curl -sS --noproxy '*' -m 40 --cacert trust.pem -H "Authorization: Bearer $(cat admin.token)" \
        -H "Content-Type: application/${media:-json}" -X "$1" "${via:-$proxy}$2" "${@:3}"
}
gives() { local got; got=$("${@:2}"); json_test "$1" <<< "$got" > /dev/null || { echo "# ${got:0:600}" >&2; return 1; }; }
says() { local got; got=$("${@:2}" 2>&1); grep -Eq -- "$1" <<< "$got" || { echo "# ${got:0:600}" >&2; return 1; }; }
round_trip() { api GET "$1" > resource.json && gives '.changed == false' api PUT "${2:-$1}" -d @resource.json; }

netlab_up 3 3
netlab_psk > /dev/null
require "three key servers form a cluster" netlab_cluster 3
netlab_ksctl 1 token create admin --role crypto-officer > admin.token 2> /dev/null
netlab_ksctl 1 token create noc --role operator > noc.token 2> /dev/null
netlab_ksctl 1 cluster authority > ca.pem
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=proxy -addext subjectAltName=IP:10.1.14.2 \
    -keyout proxy.key -out proxy.pem 2> /dev/null
cat ca.pem proxy.pem > trust.pem
echo "daemon off; master_process off; pid $PWD/nginx.run; events {} http { access_log off;
    $(sed "s#/etc/nginx/quorate#$PWD#" "$root/deploy/config/nginx.conf") }" > nginx.conf
netlab_start nginx gm2 nginx -e stderr -c "$PWD/nginx.conf"
for via in ${servers//,/ } $proxy; do require "$via answers" netlab_wait 20 api GET /v1/user -f; done

check "the client's address is reported" gives '.from == "10.1.15.2"' api GET /v1/user -H 'X-Forwarded-For: 10.9.9.9' -H "Origin: $proxy"
via=${servers%%,*} check "only a trusted proxy can set it" gives '.from == "10.1.15.2"' api GET /v1/user -H 'X-Forwarded-For: 10.9.9.9'
check "the proxy needs a token" gives '.status == 401' netlab_in gm3 curl -s --noproxy '*' --cacert trust.pem $proxy/v1/policy
check "so does one on loopback" gives '.status == 401' netlab_in ks1 curl -s -H 'X-Forwarded-For: 10.9.9.9' http://127.0.0.1:8480/v1/policy
check "the event stream is not buffered" netlab_wait 10 says '^:' api GET /v1/events -N -m 1 -H 'Accept: text/event-stream'

g2=/v1/policy/groups/G2
check "a group is created" gives .changed api PUT $g2 \
    -d '{"identity": 2, "server_address": "10.1.11.2", "tek": {"lifetime_s": 3600}, "policy": [{"src": "10.2.0.0/16"}]}'
check "a group can be written back" round_trip $g2
check "also to /v1/policy, without deleting the others" round_trip $g2 /v1/policy
api PATCH /v1/policy/groups/G1 -d '{"tek": {"lifetime_s": 5000}}' > /dev/null
check "an edit of it keeps a newer change of another group" gives '.count == 1' api PUT $g2 -d "$(jq '.groups[0].tek.runway = 1' resource.json)"
check "a second edit of that setting conflicts" gives '.status == 409' api PUT $g2 -d "$(jq '.groups[0].tek.runway = 3' resource.json)"
check "an ACL can be written back" round_trip $g2/acl
media=merge-patch+json via=${servers%%,*} check "a chunked merge patch is accepted" \
    gives .changed api PATCH $g2 -H 'Transfer-Encoding: chunked' -d '{"tek": {"lifetime_s": 4000}}'
check "an ACL edit is merged with it" gives '.count == 1' api PUT $g2/acl -d "$(jq '.entries += [{src: "10.3.0.0/16"}]' resource.json)"
check "but not with another ACL edit" gives '.status == 409' api PUT $g2/acl -d "$(jq '.entries += [{src: "10.4.0.0/16"}]' resource.json)"
api DELETE $g2/acl > /dev/null
check "without an ACL, all traffic is protected" gives '.entries == [{src: "0.0.0.0/0", dst: "0.0.0.0/0"}]' api GET $g2/acl
for field in coop upstream; do check "$field is not ignored" gives '.status == 422' api PATCH $g2 -d "{\"$field\": null}"; done
patches() {
    for n in 1 2 3 4; do
        for via in ${servers//,/ }; do api PATCH /v1/policy -d "{\"psk\": {\"10.8.${via:13:2}.$n\": {\"secret\": \"short\"}}}" & done
    done | jq -s .
}
check "concurrent patches on all servers succeed, with a warning" gives 'length == 12 and all(.changed and (.findings[0] | test("short")))' patches
check "and none is lost" netlab_wait 5 gives '.psk | length == 13' api GET /v1/policy

branch=/v1/branches/10.1.13.2
check "a group admits only branches" gives .changed api PATCH /v1/policy/groups/G1 -d '{"branches_only": true, "members": null}'
user=noc check "an operator adds a branch" ctl branch add 10.1.13.2 --group G1,G2 --site Köln --label region=west
check "it is listed before it registers" says '10.1.13.2 +inactive +never-connected .* G1,G2 +Köln' ctl branch list region=west
check "a branch can be written back" round_trip $branch
check "a stale ETag is rejected" gives '.status == 412' api DELETE $branch -H 'If-Match: "1"'
check "add does not overwrite" says 'exists with other settings' ctl branch add 10.1.13.2 --group G1
check "a group in use is not deleted" gives '.detail | test("1 branch")' api DELETE $g2
check "the branch enrols" netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$PWD/gm1.conf" enrol --server 10.1.11.2 --wan wan0 --lan lan0 \
    --token "$(ctl enrol token G1 10.1.13.2)"
sed -i "s#/run/quorate/gm-agent.sock#$PWD/gm1.sock#" gm1.conf
netlab_start_gm 1
check "and registers" netlab_wait 30 says 'State +: registered' ctl branch show 10.1.13.2
user=noc check "an operator cannot delete its key" says 'requires crypto-officer' ctl branch remove 10.1.13.2
check "it is removed" says 'branch 10.1.13.2 removed' ctl branch remove 10.1.13.2
check "and evicted" gives '.members == []' api GET /v1/groups/G1/members
netlab_stop gm1
echo a-key-for-this-branch-only > gm1.conf.psk
check "it is listed as removed" says '^10.1.13.2 ' ctl branch list --removed
check "a second removal is an error" says 'already removed' ctl branch remove 10.1.13.2
check "so is an unknown identity" gives '.status == 404' api DELETE /v1/branches/10.1.13.3
check "and an invalid one" gives '.status == 400' api DELETE /v1/branches/10.1.13.256
printf '%s\n' identity,groups 10.1.13.2,G1 10.1.13.4,G1 > old.csv
check "an import skips it" gives '.skipped == ["10.1.13.2"] and .count == 1' ctl json branch add --csv old.csv
check "unless it readmits" gives '.skipped == null and .count == 1' ctl json branch add --csv old.csv --readmit --dry-run
check "an older client is not told that it succeeded" \
    gives '.status == 409' api POST /v1/branches -d '{"branches": [{"identity": "10.1.13.2", "credential": "enrolment", "groups": ["G1"]}]}'
ctl enrol token G2 10.1.13.5 > /dev/null
check "an enrolled router can be written back" netlab_wait 5 round_trip /v1/branches/10.1.13.5
user=noc check "an operator cannot remove it" says 'requires crypto-officer' ctl branch remove 10.1.13.5
check "an edit provisions it" gives .changed api PUT /v1/branches/10.1.13.5 -d "$(jq '.site = "Hull"' resource.json)"
check "in the same groups" gives '.groups == ["G2"] and .status.provisioned' api GET /v1/branches/10.1.13.5
ctl branch remove 10.1.13.5 > /dev/null
check "a token readmits it" says 'is readmitted' ctl enrol token G2 10.1.13.5
check "as a branch of that group" gives '.groups == ["G2"] and .status.provisioned' api GET /v1/branches/10.1.13.5
ctl branch remove 10.1.13.5 > /dev/null
check "a key that may be the old one does not readmit the first branch" says 'use ksctl branch add --readmit' \
    ctl branch add 10.1.13.2 --group G1 --secret-file gm1.conf.psk --yes
check "nor does a certificate" gives '.effects == ["removed branch 10.1.13.2"]' api PUT $branch -d '{"credential": "certificate", "groups": ["G1"]}'
check "--readmit does" says 'is readmitted' ctl branch add 10.1.13.2 --group G1 --secret-file gm1.conf.psk --readmit
netlab_start_gm 1
check "and registers with that" netlab_wait 30 says 'State +: registered' ctl branch show 10.1.13.2
check "the key is not part of the policy" gives '.psk | length == 13' api GET /v1/policy
check "an unused group is deleted" gives .changed api DELETE $g2

printf '\xef\xbb\xbfBranch list;;\r\n\r\nIdentity;Groups;Site;Notes\r\n' > list.csv
for ((n = 0; n < 1500; n++)); do printf '10.6.%d.%d;G1;"Depot; ""%060d"""\r\n' $((n / 250)) $((n % 250)) $n; done >> list.csv
bad_row() { { cat list.csv; printf '%b\r\n' "$1"; } > bad.csv; says "row 1504.*$2" ctl branch add --csv bad.csv; }
check "an unknown group is reported with its row" bad_row '10.5.0.1;G9' G9
check "so is a bad address" bad_row '10.5.0.256;G1' identity
check "a duplicate" bad_row '10.6.0.7;G1' 'more than once'
check "another encoding" bad_row '10.5.0.1;G1;K\xf6ln' UTF-8
check "and an open quotation mark" bad_row '10.5.0.1;G1;"Leeds\r\n10.5.0.2;G1' quotation
check "a dry run counts the rows" gives '.count == 1500' ctl json branch add --csv list.csv --dry-run
check "and warns of an unknown column" says 'column 4 is skipped' ctl branch add --csv list.csv --dry-run
check "none of these added a branch" gives '.branches == []' ctl json branch list depot
check "the valid file is added" gives '.count == 1500' ctl json branch add --csv list.csv
check "and listed" gives '.branches | length == 1500 and all(.site | startswith("Depot; \"0"))' ctl json branch list depot

generate_client() {
    npm_tools && ln -s "$npm_home/node_modules" . && cp "$root/tests/e2e/api/provisioning/client.mts" . && api GET /v1/openapi.json > api.json &&
        "$npm_bin/openapi-typescript" api.json -o api.d.ts && ! grep -F 'unknown[]' api.d.ts &&
        echo '{"files": ["client.mts"], "compilerOptions": {"strict": true, "skipLibCheck": true, "module": "nodenext", "types": []}}' > tsconfig.json &&
        "$npm_home/node_modules/typescript-7/bin/tsc" >&2
}
provision() { NODE_EXTRA_CA_CERTS=proxy.pem netlab_in gm3 node client.mjs $proxy "$(cat admin.token)" "$@" | tee -a client.log; }
batch() { api GET '/v1/branches?q=batch=one&limit=1000'; }
require "a typed client is generated" generate_client
require "the proxy's active server is the leader" netlab_wait 20 gives '.raft.role == "leader"' netlab_api 1 /readyz
check "it adds 200 branches while the leader is killed" gives '.finished == 200 and .changed >= 180 and .retries >= 4' provision "$(cat ksd1.pid)"
netlab_stop ksd1
check "all exist" netlab_wait 5 gives '.branches | length == 200 and all(.status.has_key)' batch
check "the remaining servers agree" netlab_wait 20 netlab_same 2 3
batch > before.json
check "a second run reports no change" gives '.finished == 200 and .changed == 0' provision
check "and makes none" cmp before.json <(batch)
sed 's/^/# /' client.log
ctl audit export > audit.log 2> /dev/null
check "the audit log names every imported branch" gives '[.[].text | scan("branch (\\S+) added")] | unique | length >= 1680' jq -s . audit.log
check "the audit log has the client's address" gives 'any(.from == "10.1.15.2" and (.text | test("10.7.199.1 added")))' jq -s . audit.log
check "and no key" test -z "$(grep -l branch-key- ./*.log)"
check "ksctl fails over" says 'branch 10.7.0.1 removed' ctl branch remove 10.7.0.1
check "but not to bootstrap" says 'one key server' ctl cluster init

netlab_stop ksd2
require "the last server loses the quorum" netlab_wait 20 gives '.minority != null' netlab_api 3 /v1/cluster
unavailable() { [ "$(via=${servers##*,} api "$@" -o /dev/null -w '%{http_code} %header{retry-after}')" = "503 1" ]; }
check "it answers a branch change with 503 and Retry-After" unavailable DELETE $branch
check "and a policy change" unavailable PATCH /v1/policy/groups/G1 -d '{}'
e2e_end
