#!/usr/bin/env bash
# Runs the commands of docs/start/curl.md, and compares their output with the page. The cluster has the lab's configuration.
set -u
E2E=qcu
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/deploy/lib/lab_network.sh"
. "$root/deploy/lib/lab_cluster.sh"
dir=$NETLAB_DIR bin=$NETLAB_BIN name=$NETLAB mode=netns relay_as_nobody=false

# What the lab's functions need from deploy/lab. The servers listen directly on the port of its relay.
lab_port() { echo "${1/8480/8400}"; }
process_is_running() { [ -e "$dir/$1.pid" ]; }
process_start() {
    "${@:2}" >> "$dir/$1.log" 2>&1 < /dev/null &
    echo $! > "$dir/$1.pid"
}
await() { netlab_wait 30 "${@:3}" || require "$1" false; }
mkdir -p "$dir/clone/deploy"
printf '#!/bin/sh\nshift\nexec "%s" -s "%s" "$@"\n' "$bin/ksctl" "$dir/ks1.run/ksd.sock" | install /dev/stdin "$dir/clone/deploy/lab"

is_healthy() { server_get 1 /v1/health | json_test '.state == "healthy" and .groups[0].members.healthy == 2'; }

umask 077
netlab_up 2 3
cluster_create
require "the cluster is healthy" netlab_wait 30 is_healthy
check "the commands print what the page shows" \
    netlab_in ks1 env -C "$dir/clone" no_proxy=127.0.0.1 python3 -B "$root/tests/lib/transcript.py" "$root/docs/start/curl.md"
e2e_end
