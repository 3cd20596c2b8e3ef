#!/usr/bin/env bash
# Follows "Move from one host to three" in docs/install/containers.md while two branches exchange traffic.
# Before that, it repeats the first "up" after the rollout. The images contain the programs of the build.
set -u
E2E=qdm
. "$(dirname "$0")/../lib/e2e.sh"
. "$root/tests/lib/docker.sh"
. "$root/tests/lib/container_guide.sh"
unset QUORATE_DEB
netlab_up 2 3
docker_prebuilt "$NETLAB_BIN"
for n in 1 2 3; do
    docker_start $n
    require "a base image on host $n" docker_prebuilt_base $n
done

agent() { "$NETLAB_BIN/gm-agent" -c "$dir/gm$1.conf" "${@:2}"; }
knows_new_servers() { [ "$(agent "$1" show crypto gdoi gm acl exempt | grep -oE 'host 10\.1\.(12|21)\.2 port = 848' | sort -u | wc -l)" = 2 ]; }
join_line() { grep -A 2 "^Run this command on ks$1" "$dir/out1.log" | grep QUORATE_JOIN_TOKEN; }

require "guide: start on one host" guide 1 "Start on one host"
curl=$(printed 1 curl)
cluster=$(ks 1 1 json cluster status | json_test .cluster_id)
token_command=$(printed 1 "ksctl token create")
enrol_branches 1 1
check "the printed command creates a token" run_on 1 "$token_command"
require "a third branch is added and removed" run_on 1 "ksctl enrol command 10.1.15.2; ksctl branch remove 10.1.15.2"
enrolments=$(ks 1 1 enrol list)
require "the first command is repeated" run_on 1 "$(commands "Start on one host") --no-package --branch 10.1.15.2"
check "it says that --network has no effect" grep -q 'stays in encrypt mode' "$dir/out1.log"
check "--no-package skips the package" output_lacks 'Building the branch' cat "$dir/out1.log"
check "the group still encrypts" has_mode 1 encrypt
check "no enrolment has changed" same_value "$(ks 1 1 enrol list)" "$enrolments"
check "the removed branch is not readmitted" grep -qF 10.1.15.2 <(ks 1 1 branch list --removed)
check "a failed build fails the package command" rejects 1 "cannot build the branch package" package
require "guide: change the policy" shorten_rekeys 1
check "up --peers names the command that moves the servers" rejects 1 "move HOST2 HOST3" "up --peers 10.1.11.2,10.1.12.2,10.1.21.2"
check "this host is rejected as a new one" rejects 1 "is this host" "move ks1.example.net ks3.example.net"
check "a repeated host is rejected" rejects 1 "three different" "move ks3.example.net ks3.example.net"

start_traffic
netlab_in ks1 nft 'table ip hairpin { chain input { type filter hook input priority 0; iif lo ip daddr 10.1.11.2 tcp dport 8481-8486 drop; }; }'
check "a host that cannot reach its own address stops the move" rejects 1 "returned to loopback" "move ks2.example.net ks3.example.net"
check "and the cluster stays healthy" netlab_wait 30 api "$curl" '.state == "healthy"'
netlab_in ks1 nft delete table ip hairpin
# timeout passes the signal that interrupts this first attempt to all of its processes.
run_on 1 "echo \$PPID > $dir/first_move.pid; $(commands "Move from one host to three")" &
require "the move prints a command for each new host" netlab_wait 120 join_line 3
require "host 2 joins" run_on 2 "$(join_line 2) --wait 120"
netlab_stop first_move
: > "$dir/out1.log"
guide 1 "Move from one host to three" &
move=$!
require "an interrupted move continues with the missing host" netlab_wait 60 join_line 3
check "it prints nothing for the host that has joined" output_lacks 'on ks2' cat "$dir/out1.log"
require "host 3 joins" run_on 3 "$(join_line 3) --wait 120"
require "guide: move from one host to three" wait "$move"

check "the old token and CA work, and the cluster has three connected voters" netlab_wait 20 is_whole "$curl"
check "it is the same cluster, with one server on each host" api "${curl/v1\/health/v1/cluster}" \
    ".cluster_id == $cluster and ([.nodes[].cluster_endpoint] | sort) == [\"10.1.11.2:8481\", \"10.1.12.2:8481\", \"10.1.21.2:8481\"]"
check "they are named ks1 to ks3" netlab_wait 10 has_names "$curl"
check "the group still encrypts" has_mode 3 encrypt
check "the first host keeps one container" same_value "$(on 1 docker ps -a --filter name=quorate-ks --format '{{.Names}}')" quorate-ks1
check "and one server's data" same_value "$(cd "$dir/d1/data/volumes" && echo quorate_*/_data/node.id)" quorate_ks1/_data/node.id
check "the cluster is healthy" netlab_wait 30 api "$curl" '.state == "healthy"'
for n in 1 2; do check "branch $n has learned the new servers" netlab_wait 30 knows_new_servers $n; done
check "a second move is rejected" rejects 1 "already run on three hosts" "move ks2.example.net ks3.example.net"
check "guide: restart" guide 1 "Restart or upgrade"

require "the first host stops" guide 1 Stop
check "a rekey from a new host reaches the branch" receives_rekey 2 2
check "no packet was lost" lost_nothing
netlab_stop gm2
netlab_start gm2 gm2 "${with_hosts[@]}" "$NETLAB_BIN/gm-agent" -c "$dir/gm2.conf"
check "a restarted branch registers at a new host, although its file lists only the first" netlab_wait 60 netlab_registered 2
check "traffic passes" netlab_wait 30 pings
finish
