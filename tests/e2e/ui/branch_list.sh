#!/usr/bin/env bash
# Puts 200 routers into mixed states. One curl call must list those that need attention and why, and Chromium must show the same list.
# SHOTS=DIR keeps the screenshots; docs/pictures/branches.png is one of them.
set -u
E2E=qbl
NETLAB_QUICK=1
NETLAB_CROWD=10.1.64.0/20
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/npm.sh"
build=${QUORATE_BUILD:-$root/build/check}
export SHOTS=${SHOTS:-$NETLAB_DIR} NODE_PATH=$npm_home/node_modules
cd "$NETLAB_DIR" || exit 1
umask 077

# Each row is a kind of router: how many, their first address, their group, their credential ("-": only the policy admits them), and the
# verdict that follows from what this script does to them. Kinds gm2 to gm4 run gm-agent with a data path. The others run its state machine
# (agent_crowd, which reports its configured backend as working), or gdoi_load as a third party.
# G2 and G3 keep rekeys and resets away from the routers in G1.
kinds='
gm2         1   10.1.14.2 G1 psk       healthy  -
gm3         1   10.1.15.2 G1 psk       failed   unprotected
gm4         1   10.1.16.2 G1 psk       degraded cleartext
working     110 10.1.64.1 G1 psk       healthy  -
unnamed     10  10.1.65.1 G1 -         healthy  -
keys-only   4   10.1.66.1 G1 psk       inactive no-datapath
third-party 25  10.1.67.1 G1 -         unknown  -
dead        6   10.1.68.1 G1 psk       unknown  no-report
wrong-key   4   10.1.69.1 G1 psk       failed   wrong-key
planned     25  10.1.70.1 G1 enrolment inactive never-connected
dropped     6   10.1.71.1 G2 psk       failed   absent
gone        2   10.1.72.1 G2 -         unknown  departed
barred      3   10.1.73.1 G3 psk       inactive access-withdrawn
insistent   2   10.1.74.1 G3 psk       inactive access-withdrawn
'
timers='report_interval_s = 5; request_timeout_s = 3; retry_max_s = 4;'

list_routers() {
    jq -Rn '["New York", "São Paulo", "Leeds <b>& Co", "Frankfurt am Main, Hauptbahnhof", "Oslo", "York"] as $sites
        | [inputs | select(. != "") | [splits(" +") | if . == "-" then null else . end] as [$kind, $count, $first, $group, $credential, $state, $cause]
            | ($first | split(".")) as $octets | range($count | tonumber)
            | {$kind, identity: ($octets[:3] + [($octets[3] | tonumber) + . | tostring] | join(".")), $group, $credential, $state, $cause,
               site: (if $credential then "\($sites[. % 6]) \($octets[2])-\(. + 1)" else "" end),
               attention: ($state != "inactive" and $cause != null)}]' <<< "$kinds" > routers.json
}
each() { jq -r --arg kind "$1" ".[] | select(.kind == \$kind) | $2" routers.json; } # KIND FILTER
start_server() {
    local common='server_address = "10.1.11.2"; policy = ( { } ); short_lifetimes = true;
        rekey = { retransmit_s = 1; retransmit_count = 1; activation_s = 1; deactivation_s = 2; };'
    netlab_ksd_conf 1
    sed -i "s|^groups = (|& { name = \"G2\"; identity = 2; ${common//$'\n'/} }, { name = \"G3\"; identity = 3; ${common//$'\n'/} },|; s/= 3333/= 1/" ksd1.conf
    e2e_start_ksd && e2e_ready
}
provision() {
    jq -r '"identity,groups,site,credential", (.[] | select(.credential) | [.identity, .group, .site, .credential] | @csv)' routers.json > branches.csv
    netlab_ksctl 1 branch add --csv branches.csv > /dev/null
}
start_router() { # N [EDIT]
    netlab_gm_conf "$1" 10.1.11.2
    sed -i "s/= 3333/= 1/; ${2:-}" "gm$1.conf"
    echo "$timers" >> "gm$1.conf"
    netlab_start_gm "$1"
}
port=1848
start_crowd() { # KIND [EDIT] [KEY]
    local group
    group=$(each "$1" .group | tail -n 1)
    netlab_gm_conf 1 10.1.11.2
    { sed "s/\"G1\"; identity = 3333/\"$group\"; identity = ${group#G}/; s/^local = {/& port = $((port++));/; ${2:-}" gm1.conf; echo "$timers"; } > "$1.conf"
    { echo address,secret; each "$1" ".identity + \",${3:-$(netlab_psk)}\""; } > "$1.csv"
    netlab_start "$1" gm1 "$build/tests/agent_crowd" "$1.conf" "$1.csv"
}
has_reported() { # KIND
    netlab_api 1 "/v1/members?q=$(each "$1" '.identity | sub("\\d+$"; "")' | tail -n 1)" |
        json_test --argjson count "$(each "$1" .identity | wc -l)" '[.members[] | select(.datapath)] | length == $count'
}
bar() { local identity; for identity in $(each "$1" .identity); do netlab_ksctl 1 members remove G3 "$identity" > /dev/null || return; done; }
rekey_until() { netlab_api 1 /v1/groups/G2/members | json_test ".members | $1" || { netlab_ksctl 1 rekey G2; false; }; }

# lists QUERY SELECTION: the one call returns exactly the selected routers, each with its verdict and a reason.
lists() {
    netlab_api 1 "/v1/branches?$1" > answer.json &&
        diff <(jq -r ".[] | select($2) | \"\(.identity) \(.site) \(.state) \(.cause)\"" routers.json | sort) \
            <(jq -r '.branches[] | select(.health.reason != "") | "\(.identity) \(.site) \(.health.state) \(.health.cause)"' answer.json | sort) &&
        json_test '.total == (.branches | length) and .total > 0' < answer.json > /dev/null
}
soon() { netlab_wait 30 "$@" || "$@"; } # The last attempt prints the difference.

require "a browser can be driven" npm_tools
list_routers
require "the table has 200 routers" same_value "$(jq length routers.json)" 200
netlab_up 4 1
netlab_crowd 1
netlab_psk > /dev/null
netlab_in gm3 ip address flush dev lan0
netlab_in gm3 ip address add 172.16.15.1/24 dev lan0 # The ACL protects only 192.168.0.0/16.
require "the key server is ready" start_server
require "the branches are provisioned" provision
for kind in dead dropped gone barred; do start_crowd $kind; done
start_crowd wrong-key '' 'not-the-key'
start_router 2
start_router 3
start_router 4 's/^datapath = {/& direction = "receive-only";/'
for kind in dead dropped gone barred; do require "the routers that will be $kind have reported" netlab_wait 30 has_reported $kind; done
# Only a member that has acknowledged a rekey is dropped for its silence.
require "G2 acknowledges a rekey" netlab_wait 30 rekey_until 'length > 0 and all(.acks > 0)'
for kind in dead dropped gone barred; do netlab_stop $kind KILL 2> /dev/null; done
for kind in barred insistent; do require "the $kind routers are barred" bar $kind; done
for kind in working unnamed insistent; do start_crowd $kind; done
start_crowd keys-only 's/^datapath.*/datapath = { backend = "none"; };/'
netlab_start third-party gm1 "$build/tests/gdoi_load" -S 10.1.11.2 -f 10.1.67.1 -n 25 -t 25 -g 1 -k psk -q
require "rekeys drop the silent routers of G2" netlab_wait 30 rekey_until 'length == 0'

require "one call lists the routers that need attention, and why" soon lists state=attention .attention
check "the whole list has every router once, with its verdict" soon lists limit=1000 true
check "a search finds the sites in New York" lists q=New+York '.site | test("New York")'
check "Chromium shows the same" netlab_in ks1 env HOME="$PWD" node "$root/tests/e2e/ui/branch_list.mjs" routers.json
e2e_end
