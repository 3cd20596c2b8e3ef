#!/usr/bin/env bash
# Which cluster a new server is of: nobody founds one by himself. The founder loses its disk while its cluster lives, comes back with
# the same file and groups, and makes no second truth: it waits, serves nobody, and joins by a token.
set -u
E2E=qfd
. "$(dirname "$0")/../../lib/e2e.sh"

says() { local pattern=$1; shift; netlab_ksctl "$@" 2>&1 | grep -Eq "$pattern"; }
refused() { local pattern=$1; shift; ! netlab_ksctl "$@" > "$NETLAB_DIR/refused" 2>&1 && grep -Eq "$pattern" "$NETLAB_DIR/refused"; }
waits() { says 'no cluster yet' "$1" show readyz; }
no_port() { [ -z "$(netlab_in "ks$1" ss -Hulpn 'sport = :848')" ]; }
start() { netlab_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$1.conf"; }
joins_by_word() { token=$(netlab_ksctl "$2" cluster token) && netlab_ksctl "$1" cluster join "$(netlab_ks_net "$2").2" "$token"; }
teks_at() { netlab_api "$1" /v1/groups/G1/policy | jq -c '[.teks[].spi]'; }
same_teks() { same_value "$(teks_at "$1")" "$(teks_at "$2")"; }
node_of() { netlab_api 2 /v1/cluster | jq -r ".nodes[] | select(.address == \"$(netlab_ks_net "$1").2\") | .node_id"; }
before_init() { PYTHONPATH=$root/tests/lib:$root/tests/e2e/api QUORATE_BIN=$NETLAB_BIN python3 -B "$root/tests/e2e/cluster/before_init.py" "$1" "$NETLAB_DIR"; }
conf=$NETLAB_DIR/ksd1.conf

netlab_up 2 3
netlab_psk > /dev/null
netlab_ksd_cluster_conf 1
start 1
check "a new server waits" netlab_wait 30 waits 1
check "and has no port for members" no_port 1
check "cluster status says what to do" says 'cluster join SERVER TOKEN' 1 cluster status
check "what needs a cluster is refused with the reason" refused 'is not in a cluster yet' 1 cluster token
check "a token of nobody is refused" refused 'Joining the cluster' 1 cluster join 10.1.12.2 qj1.none
check "it waits on" waits 1
netlab_stop ksd1
check "and ends in order" e2e_log_at_least ksd1 'STOPPED.*while waiting for a cluster' 1
start 1
require "it waits again" netlab_wait 30 waits 1
netlab_stop ksd1 INT
check "SIGINT also ends it in order" e2e_log_at_least ksd1 'STOPPED.*while waiting for a cluster' 2
start 1
require "it waits a third time" netlab_wait 30 waits 1
check "every route works or names the missing cluster" before_init routes
check "so does every command" before_init commands
check "a server without a cluster has no role" says '^Role +: None' 1 show livez
cp "$conf" "$conf.good"
echo 'mistake' >> "$conf"
check "a reload rejects a faulty file" refused 'ksd1.conf:[0-9]+' 1 reload
sed 's|policy = (|& { src = "10.20.0.0"; dst = "10.20.0.0"; },|' "$conf.good" > "$conf"
for signal in PIPE HUP; do kill -$signal "$(cat "$NETLAB_DIR/ksd1.pid")"; done
check "SIGHUP reloads the file and logs its warnings" netlab_wait 10 e2e_log_at_least ksd1 'CONFIG_ODD.*no prefix length' 1
check "ksctl reload prints them" says 'warning: .*no prefix length' 1 reload
check "an operator founds the cluster" netlab_wait 30 netlab_ksctl 1 cluster init
check "with the reloaded policy" netlab_wait 30 says '"10.20.0.0/32"' 1 policy show
check "once" refused 'already belongs to a cluster' 1 cluster init
check "it serves" netlab_wait 30 netlab_api 1 /readyz

for n in 2 3; do
    netlab_ksd_cluster_conf $n
    start $n
    check "ks$n waits" netlab_wait 30 waits $n
    check "a server whose file has it join founds nothing" refused 'cluster\.join' $n cluster init
    check "ks$n joins by an operator's word" joins_by_word $n 1
    check "and serves" netlab_wait 30 netlab_api $n /readyz
    check "$n voters" netlab_wait 10 netlab_voters 1 $n
done
trail_has() { netlab_ksctl 1 audit > "$NETLAB_DIR/trail" && [ "$(grep -Ec "done +root .*: POST /v1/cluster/$1\$" "$NETLAB_DIR/trail")" = "$2" ]; }
check "the audit trail has the founding" netlab_wait 10 trail_has init 1
check "and who joined" netlab_wait 10 trail_has join 2
netlab_members_of_three
check "gm1 is registered" netlab_wait 30 netlab_registered 1
require "gm2 is registered" netlab_wait 30 netlab_registered 2

lost=$(node_of 1)
netlab_stop ksd1 KILL
rm -rf "$NETLAB_DIR/ks1.data"
start 1
check "the founder lost its disk: it waits" netlab_wait 30 waits 1
check "and serves nobody" no_port 1
check "another one is primary" netlab_wait 15 netlab_is_primary 2
check "which goes on making keys" netlab_wait 10 netlab_ksctl 2 rekey G1
check "the founder still has none" refused 'not in a cluster yet' 1 show groups
check "a token that another one has used is refused for that" refused 'the token has already been used' 1 cluster join 10.1.12.2 "$token"
check "hosts answer each other" netlab_in h1 ping -q -c 3 -i 0.05 -W 3 192.168.14.10
check "the lost node is removed" netlab_wait 10 netlab_ksctl 2 cluster remove "$lost"
check "the founder joins its own cluster" joins_by_word 1 2
check "and serves" netlab_wait 30 netlab_api 1 /readyz
check "as one of three" netlab_wait 10 netlab_voters 2 3
check "with the same keys" netlab_wait 10 same_teks 1 2
check "the three hold the same state" netlab_wait 20 netlab_same 1 2 3
check "hosts answer each other still" netlab_in h1 ping -q -c 3 -i 0.05 -W 3 192.168.14.10
e2e_end
