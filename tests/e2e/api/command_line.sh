#!/usr/bin/env bash
# The command lines of ksctl and gm-agent against a real server and agent: names of routers and key servers, the branch list,
# every order of options, and every released form. With the argument "record", prints the rows of
# tests/vectors/VERSION-commands.tsv instead.
set -u
E2E=qcl
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
ksctl() { netlab_ksctl 1 "$@"; }
says() { ksctl "${@:2}" > "$dir/out" 2>&1 || return 1; grep -Eqz -- "$1" "$dir/out" || { cat "$dir/out"; return 1; }; }
refuses() { ! ksctl "${@:2}" > "$dir/out" 2>&1 && { grep -Eqz -- "$1" "$dir/out" || { cat "$dir/out"; return 1; }; }; }
gives() { ksctl "${@:2}" --json 2> /dev/null | json_test "$1" > /dev/null; }
# It runs in the namespace of the second router, whose agent is not running, because it closes and opens that branch.
generated() { # MODE PROGRAM SOCKET
    netlab_in gm2 env QUORATE_BIN="$NETLAB_BIN" ENROL_TOKEN="$token" python3 "$root/tests/e2e/api/command_line.py" "$@" "$dir"
}

netlab_up 2 1
netlab_psk > /dev/null
install -m 600 "$dir/psk" "$dir/backup.key"
require "the key server is ready" netlab_cluster 1
netlab_gm_conf 1 10.1.11.2
netlab_gm_conf 2 10.1.11.2
netlab_start_gm 1
require "a router registers" netlab_wait 30 netlab_registered 1
ksctl branch add 10.1.18.2 --group G1 > /dev/null
token=$(ksctl enrol token G1 10.1.18.2)
socket=$(find "$dir" -name ksd.sock)
if [ "${1:-}" = record ]; then
    generated record gm-agent "$dir/gm1.sock" && generated record ksctl "$socket"
    finish
fi

id=$(ksctl cluster status --json | json_test -r '.nodes[0].node_id')
for name in $(ksctl cluster status --json | json_test -r '.nodes[0] | .name, .address, .cluster_endpoint') "${id:0:16}" "10.1.11.2/${id:0:8}" \
    10.1.11.2:848; do
    check "key server $name is found" gives ".node == \"${id,,}\"" cluster priority "$name" 0
done
check "an unknown key server is an error that lists the known ones" refuses "is not the name.*$id" cluster remove "${id:0:3}"
check "another port means another key server" refuses "is not the name" cluster remove 10.1.11.2:849

ksctl branch add 10.1.13.2 --group G1 --site 'New York' --credential psk > /dev/null
ksctl branch add 10.1.19.2 --group G1 --site Leeds > /dev/null
ksctl branch add leeds.example --group G1 --site Leeds > /dev/null 2>&1
check "the list shows each router's health" netlab_wait 30 says '10.1.13.2 +healthy +- +user +[0-9.]+ +[-0-9T:]+Z +G1 +New York' branch list
check "and the totals" says '10.1.19.2 +inactive +never-connected .*4 in total, 1 healthy, 3 inactive' branch list
check "it is filtered and sorted" gives '[.branches[].identity] == ["leeds.example", "10.1.19.2", "10.1.18.2"]' \
    branch list --state inactive --sort -identity
check "status counts branches that never connected, and stays healthy" says '3 inactive \(3 never connected\).*inactive .*never-connected' status
check "a router is shown by its site" says 'Identity +: 10.1.13.2.*Health +: healthy' branch show 'new york'
check "and found as a member" says 'Group Member ID +: 10.1.13.2' show crypto gdoi ks members 'New York'
for router in 'New York' 10.1.19.2 leeds.example; do
    verdict=$(ksctl branch show "$router" --json 2> /dev/null | json_test -c '.health | [.state, .cause]')
    check "explain agrees with the list on $router" gives ".health | [.state, .cause] == $verdict" explain gm "$router"
done
check "an ambiguous name is an error that lists the matches" refuses 'is ambiguous.*10.1.19.2.*leeds.example' branch remove Leeds
refused_as() { ! ksctl "${@:2}" --json > "$dir/out" 2> /dev/null && json_test "$1" < "$dir/out" > /dev/null; }
check "which the server decides" refused_as '.status == 409 and (.candidates | length) == 2' branch remove Leeds
check "an unknown key server is a problem document too" refused_as '.type | endswith(":no-such-node")' cluster remove ks9
check "and so is an unknown member" refused_as '.type | endswith(":no-such-member")' show crypto gdoi ks members 10.9.9.9
check "the refusals remove nothing" gives '.branches == []' branch list --removed
ksctl branch remove leeds.example > /dev/null 2>&1
check "a router is enrolled by its site" says 'is router 10.1.19.2.*gm-agent enrol' enrol command G1 Leeds
check "barred by it" says 'is router 10.1.19.2.*10.1.19.2 removed and barred' members remove G1 Leeds
check "admitted by it" says '10.1.19.2 may register' members admit G1 Leeds
ksctl branch add 10.1.20.2 --group G1 --site leeds.example > /dev/null
check "repeating a removal does not hit another router" refuses 'already removed' branch remove leeds.example
check "but names that router" refuses 'warning.*10.1.20.2, site leeds.example' branch remove leeds.example
check "which can still be shown by that name" gives '.identity == "10.1.20.2"' branch show leeds.example
check "a removal says what the name stands for" says '"Leeds" is router 10.1.19.2.*branch 10.1.19.2 removed' branch remove Leeds

check "the only group need not be named" says 'branch 10.1.21.2 added.*G1' branch add 10.1.21.2 --site Hull --label a=b --label 'c=Is it new?'
check "--replace says what it drops" says 'drops site Hull, label c=Is it new\?.Dry run' branch add 10.1.21.2 --label a=b --replace --dry-run
printf 'identity,credential\n10.1.21.2,certificate\n' > "$dir/replace.csv"
check "also for a file" says 'loses a group or credential.*drops credential enrolment, site Hull' branch add --csv "$dir/replace.csv" --replace --dry-run
check "an import cannot give it another credential unasked" refuses 'another credential.*--readmit' branch add --csv "$dir/replace.csv" --replace --yes
printf 'identity,credential,secret\n10.1.21.3,psk,%s\n' "$(openssl rand -hex 16)" > "$dir/old.csv"
openssl rand -hex 16 > "$dir/new.secret"
check "a branch is imported with a secret" says 'added' branch add --csv "$dir/old.csv"
check "the secret is replaced" says 10.1.21.3 branch add 10.1.21.3 --credential psk --secret-file "$dir/new.secret" --replace --yes
check "the old file cannot bring it back" refuses 'another secret.*--readmit' branch add --csv "$dir/old.csv" --replace --yes
check "unless that is requested" says 10.1.21.3 branch add --csv "$dir/old.csv" --replace --readmit
check "a mistyped group is not barred as a member" refuses 'no router is named "G7"' members remove G7
check "an alias takes options" gives '[.branches[].site] == ["Hull"]' show branches Hull --sort site
check "explain needs no gm" gives '.fails' explain Hull

with_one_group=$(netlab_api 1 /v1/policy | jq .revision)
ksctl policy export | sed 's|^groups = (|& { name = "G2"; identity = 2; server_address = "10.1.11.2"; members = [ "10.1.30.0/24" ]; \
    policy = ( { src = "172.16.0.0/12"; dst = "172.16.0.0/12"; } ); },|' > "$dir/two.conf"
check "a second group is added" says G2 policy apply "$dir/two.conf"
ksctl branch add 10.1.30.2 --group G1,G2 --site York > /dev/null
ksctl branch add 10.1.30.3 --group G2 > /dev/null
ksctl enrol token G1 10.1.30.2 > /dev/null
check "-g does not stop or limit a revocation" says 'applies to all groups.*ksctl members remove' -g G2 enrol revoke 10.1.30.2
check "or a removal" says 'applies to all groups.*branch 10.1.30.3 removed' -g G1 branch remove 10.1.30.3
check "or its repetition" says 'Access has ended' -g G2 branch remove 10.1.30.3 --wait
check "explain claims nothing about the groups that -g hides" says 'not in group G2' -g G2 explain gm 10.1.13.2
check "nor does show" refuses 'not registered in group G2' -g G2 show crypto gdoi ks members 10.1.13.2
check "-g does not override a group argument" says '-g G2 has no effect' -g G2 members barred G1
check "or filter the removed routers" says '-g G2 has no effect' -g G2 branch list --removed
check "with several groups, an error names them" refuses '2 groups \(G1, G2\).*clear members G1 now' clear members now
check "and -g selects one" says 'warning: this deletes all keys of group G2.*All keys of group G2 deleted' -g G2 clear members now
ksctl policy export | sed 's|^groups = (|& { name = "now"; identity = 3; server_address = "10.1.11.2"; members = [ "10.1.40.0/24" ]; \
    policy = ( { src = "10.40.0.0/16"; dst = "10.40.0.0/16"; } ); },|' > "$dir/three.conf"
check "a group is named like a keyword" says 'now added' policy apply "$dir/three.conf"
check "and takes precedence over it" netlab_wait 10 says 'members of group now will re-register' -g G2 clear members now
check "that group is removed" says 'now removed' policy rollback $((with_one_group + 1)) --yes

ksctl branch add shop.example --group G1 --site Shop > /dev/null 2>&1
check "--replace does not turn a site into an identity" refuses 'is a site.*shop.example' branch add shop --group G1 --site Shop2 --replace
check "without it, a site that becomes an identity causes a warning" says 'warning.*shop.example.*branch shop added' branch add shop --group G1
check "so does every use of that identity" says 'warning.*shop.example.*branch shop removed' branch remove shop --wait
check "--replace adds a new identity" says 'branch depot added' branch add depot --group G1 --site depot --replace
check "and changes a branch whose identity is also a site" gives .changed branch add depot --group G1 --site 10.1.31.2 --replace
check "an address never stands for another branch" says 'branch 10.1.31.2 added' branch add 10.1.31.2 --group G1 --replace

check "the identity then wins, with a warning" says 'warning.*depot, site 10.1.31.2.*Identity +: 10.1.31.2' branch show 10.1.31.2

check "a debug filter accepts a site" says 'Condition added' debug crypto gdoi condition peer add 'New York'
check "and holds its address" says 10.1.13.2 show crypto gdoi debug-condition
check "undebug accepts it too, with abbreviated keywords" says 'Condition removed' undeb cry gd cond add ipv4 'New York'
ksctl debug crypto gdoi condition group add York > /dev/null
check "a group filter keeps a name that is also a site" says York show crypto gdoi debug-condition

check "explain reports an unknown name" says 'FAILS +no router is known by the name Typo.*branch list' explain gm Typo
ksctl branch remove depot > /dev/null 2>&1
check "and a removed router" says 'FAILS +barred' explain gm depot
check "but not a listed router as unknown" says 'Registered +FAILS +it has not registered' explain gm Shop
check "explain accepts an address with a port" gives '(.fails | not) and .health.state == "healthy"' explain gm 10.1.13.2:848
check "also of an unlisted peer" says 'no packet from 2001:db8::1[^]]' explain gm '[2001:db8::1]:848'
check "so does branch show" gives '.site == "New York"' branch show 10.1.13.2:848
check "and a debug filter" says 'Condition added' debug crypto gdoi condition peer add 10.1.13.2:848
ksctl policy export | sed "s|^psk = (|& { peer = \"10.1.14.2\"; names = [ \"new.example\" ]; secret_file = \"$dir/psk\"; },|" > "$dir/named.conf"
check "a key proves a name" says . policy apply "$dir/named.conf"
sed -i 's/"G1"; identity = 3333/"G2"; identity = 2/; s/^local = {/& name = "new.example";/' "$dir/gm2.conf"
netlab_start_gm 2
for peer in 10.1.14.2 10.1.14.2:848 new.example; do
    check "the refusal of the unlisted peer $peer is explained" netlab_wait 30 says 'Registered +FAILS +it is not in the group.s member list' explain gm "$peer"
done
netlab_stop gm2
netlab_gm_conf 2 10.1.11.2

for site in Leeds 'Old Town'; do
    check "removing the unknown site $site points to the removed routers" refuses 'branch list --removed' branch remove "$site" --wait
done

agent_refuses() { ! "$NETLAB_BIN/gm-agent" -s "$dir/gm1.sock" "${@:2}" > "$dir/out" && grep -q "$1" "$dir/out"; }
for format in '' --json; do
    check "gm-agent fails for another group $format" agent_refuses 'no such group' show crypto gdoi group G9 $format
    check "and for a bad debug filter $format" agent_refuses 'expected an address' debug crypto gdoi condition peer add Leeds $format
done

# The agent comes first, because the commands of ksctl reset the group.
check "gm-agent accepts every released form" generated released gm-agent "$dir/gm1.sock"
check "gm-agent accepts its options in any order" generated orders gm-agent "$dir/gm1.sock"
# The forms were recorded with one group, and some omit its name.
ksctl branch remove 10.1.30.2 > /dev/null
check "the second group is removed" says 'G2 removed' policy rollback "$with_one_group" --yes --readmit
check "ksctl accepts every released form" generated released ksctl "$socket"
check "the second group is added again" says 'G2 added' policy rollback $((with_one_group + 1)) --readmit
check "ksctl accepts its options in any order" generated orders ksctl "$socket"

netlab_start removal ks1 "$NETLAB_BIN/ksctl" branch remove 'New York' --wait
check "a wait begins with the command that resumes it" netlab_wait 10 grep -q 'ksctl branch remove 10.1.13.2 --wait' "$dir/removal.log"
netlab_stop removal
e2e_end
