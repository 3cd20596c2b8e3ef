#!/usr/bin/env bash
# Runs the commands of docs/install/containers.md on three hosts and on one, with a packaged branch under systemd.
# The images contain the programs of the build. QUORATE_DEB=DIR uses existing packages.
set -u
E2E=qd3
. "$(dirname "$0")/../lib/e2e.sh"
. "$root/tests/lib/docker.sh"
. "$root/tests/lib/container_guide.sh"
[ -n "${QUORATE_DEB:-}" ] || require "the agent's package builds" "$root/deploy/debian/build" --agent-only "$dir/deb"
export QUORATE_DEB=${QUORATE_DEB:-$dir/deb}
netlab_up 2 3
docker_prebuilt "$NETLAB_BIN"
for n in 1 2 3; do
    docker_start $n
    require "a base image on host $n" docker_prebuilt_base $n
done

guide 2 "Start on three hosts" &
first=$!
require "host 2 prints the command for the others" netlab_wait 120 printed 2 QUORATE_BOOTSTRAP_SECRET
line=$(printed 2 QUORATE_BOOTSTRAP_SECRET)
check "it passes on the kind of network" grep -q -e "--network live" <<< "$line"
run_on 3 "$line" &
second=$!
run_on 1 "${line/=/=mistyped} --wait 8"
check "a wrong secret is reported" grep -q '^ks1: .*secret' "$dir/out1.log"
require "the printed command succeeds on host 1" run_on 1 "$line"
require "the printed command succeeds on host 3" wait $second
require "guide: start on three hosts" wait $first
for n in 1 2 3; do
    check "the curl line of host $n works by name" netlab_wait 5 is_whole "$(printed $n "curl.*//ks$n.example.net:")"
    check "host $n uses the common compose file" cmp "$root/deploy/container/servers.yaml" "$dir/d$n/etc/compose.yaml"
done
check "the group starts in receive-only mode" has_mode 1 receive-only
enrol_branches 2 3
for n in 1 2 3; do check "the branch knows ks$n by name" grep -q "\"ks$n.example.net\"" "$dir/gm2.conf"; done

require "guide: change the policy" shorten_rekeys 1
check "a running server is not replaced" rejects 1 "still running" "replace ks2.example.net"
start_traffic
for n in 1 2 3; do
    survivor=$((n % 3 + 1))
    require "host $n is lost" run_on $n "docker kill quorate-ks$n; deploy/container/quorate destroy --yes"
    require "guide: replace ks$n" run_on $survivor "$(commands "Replace a server" | sed "s/1$/$n/")"
    require "the printed command joins the new host" run_on $n "$(printed $survivor QUORATE_JOIN_TOKEN) --wait 120"
    require "the cluster has three connected voters" netlab_wait 20 is_whole "$(printed $n curl)"
    check "a rekey reaches the branch" receives_rekey $n $n
done
check "the new servers have the old names" netlab_wait 10 has_names "$(printed 3 curl)"
check "no packet was lost" lost_nothing
outage 3 1 2

for n in 1 2 3; do require "host $n is destroyed" run_on $n "deploy/container/quorate destroy --yes"; done
run_on 3 "$(restore_command) $(grep -o -- '--peers [^ ]*' <<< "$line")" &
first=$!
join_line() { printed 3 QUORATE_JOIN_TOKEN | sed -n "$1p" | grep .; }
require "the restore prints two join commands" netlab_wait 40 join_line 2
run_on 1 "$(join_line 1) --wait 120" &
second=$!
require "host 2 joins" run_on 2 "$(join_line 2) --wait 120"
require "host 1 joins" wait $second
require "guide: restore" wait $first
check_restored 3
docker_clean

one_host() { (set -o pipefail && QUORATE_PREBUILT=1 QUORATE_LONG=1 "$root/tests/e2e/packaging/container.sh" | sed 's/^/# /'); }
check "the guide works on one host" one_host
finish
