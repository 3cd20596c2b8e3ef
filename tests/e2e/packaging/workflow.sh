#!/usr/bin/env bash
# The main workflow with the real programs, in a private lab: cluster, registration, rekey, failover, backup and removal.
# It needs no privileges. Where the lab can encrypt, every step also checks the traffic.
set -u
root=$(cd "$(dirname "$0")/../../.." && pwd)
. "$root/tests/lib/check.sh"
. "$root/deploy/netlab.sh"
work=$(mktemp -d)
export QUORATE_BIN=${QUORATE_BIN:-$root/build/check/bin} QUORATE_LAB=qwf$$ QUORATE_LAB_DIR=$work/lab NETLAB_PATIENCE=3
unset QUORATE_LAB_PORT
lab() { "$root/deploy/lab" "$@"; }
trap 'lab down > /dev/null; rm -rf "$work"' EXIT
finish() { [ "$failed" = 0 ] || tail -n 8 "$work"/lab/*.log; check_end; }

agent() { "$QUORATE_BIN/gm-agent" -c "$work/lab/gm$1.conf" json show crypto gdoi | json_test -r "$2"; } # N FILTER
sending_key() { agent "$1" '.teks[] | select(.sends) | .spi'; }
share_a_key() { same_value "$(sending_key 1)" "$(sending_key 2)"; }
have_switched_from() { different_value "$1" "$(sending_key 1)" && share_a_key; }
share_no_key() { agent 2 .member.group && agent 1 "[.teks[].spi] | length > 0 and . - $(agent 2 '[.teks[].spi]') == ."; }
has_health() { curl -q -s --noproxy '*' --max-time 5 "${url}v1/health" | json_test "$1"; }
check_traffic() { [ "$encrypts" = false ] || check "$@"; }
is_cut_off() { lab exec h2 ping -q -c 3 -i 0.2 -W 1 192.168.13.10 | grep ' 0 received'; }
starts() { lab up > "$work/summary" && url=$(sed -n 's/^Web UI: //p' "$work/summary"); }
backs_up() { lab ksctl cluster backup "$work/backup" && "$QUORATE_BIN/ksd" --check "$work/backup"; }
rekeys() {
    local old
    old=$(sending_key 1) && lab rekey && netlab_wait 60 have_switched_from "$old"
}

require "the lab starts" starts
encrypts=true
if reason=$(grep -A 1 '^No traffic is encrypted' "$work/summary"); then
    encrypts=false
    echo "SKIPPED: encrypted pings, because ${reason##*$'\n'  }"
fi
check "three servers form a cluster" netlab_wait 20 has_health '.servers.reachable == 3 and .servers.quorum'
check "the group has a reserve of 12 hours" has_new_timers lab ksctl json show groups
check "both branches have registered and send with the same key" share_a_key
check_traffic "a ping is encrypted" lab ping

check "after a rekey, both branches send with the new key" rekeys
check_traffic "a ping is encrypted after the rekey" lab ping

require "another server takes over from the killed primary" lab kill-primary
check "health reports the lost server" netlab_wait 30 has_health '.state != "healthy" and .servers.reachable == 2'
check "the new primary rekeys both branches" rekeys
check_traffic "a ping is encrypted after the failover" lab ping
require "the killed server starts again" lab start
check "the cluster is healthy again" netlab_wait 60 has_health '.state == "healthy" and .servers.reachable == 3'
check "a backup is valid" backs_up

check "a branch is removed" lab ksctl branch remove "$(agent 2 .member.address)" --wait
check "it holds no key that the other branch accepts" netlab_wait 5 share_no_key
check_traffic "its traffic is dropped" is_cut_off
check "no program reported a sandbox denial or a memory error" output_lacks 'sandbox denied|Sanitizer|runtime error:' cat "$work"/lab/*.log
finish
