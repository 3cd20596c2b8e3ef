#!/usr/bin/env bash
# The file through which an agent hands its keys to the next one: when it is used, ignored and erased.
set -u
E2E=ho
QUORATE_LAB_PARENT=/dev/shm
. "$(dirname "$0")/../../lib/e2e.sh"
keys=$NETLAB_DIR/gm1.sock.keys

agent() { netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" "$@"; }
status_is() { { agent status --json 2> /dev/null || true; } | json_test "$1"; }
start() { netlab_start_gm 1 && netlab_wait 10 status_is .state; }
resumes() { start && status_is '.state == "degraded" and .server == null and .traffic_stops_in_s > 3000' && e2e_pings 1 2; }
has_no_keys() { start && status_is '.state == "failed" and .keys.count == 0 and .traffic_stops_in_s == 0 and .traffic_stops_at == null'; }
is_erased() { [ -f "$keys" ] && ! grep -aq QHO1 "$keys"; }
cut_off() { ip -n "$(netlab_ns wan)" route "$1" blackhole 10.1.11.2/32; }
# Leaves a current handover, no agent and no route to the key server.
prepare() {
    netlab_stop gm1
    cut_off del
    start
    require "gm1 registers" netlab_wait 30 netlab_registered 1
    cut_off add
    netlab_stop gm1
}

e2e_start 3600 7200
check "status says when traffic stops" grep -Eq '^Traffic stops: +in 0 h 5. min' <(agent status)
check "its JSON has the same time twice" status_is '(.traffic_stops_at | fromdate) - now - .traffic_stops_in_s | fabs < 10'
check "only the agent's account can read the keys" [ "$(stat -c %a "$keys")" = 600 ]
cut_off add
for signal in USR2 KILL; do
    netlab_stop gm1 $signal
    check "traffic flows after SIG$signal" resumes
done
rm "$keys"
netlab_stop gm1
check "a deleted file is recreated" resumes
agent clear crypto gdoi > /dev/null
check "clear erases the keys" is_erased

prepare
# An older agent neither reads nor updates the file.
cp -p "$keys" "$keys.saved"
start
netlab_stop gm1
mv "$keys.saved" "$keys"
check "the file is ignored if another agent has run since" has_no_keys
check "and erased" is_erased

prepare
chmod 640 "$keys"
check "a file that others could read is ignored" has_no_keys

prepare
agent open > /dev/null
check "open removes the file" [ ! -e "$keys" ]

disk=$(mktemp -d -p /var/tmp)
if [ "$(stat -f -c %T "$disk")" = tmpfs ]; then
    echo "SKIPPED: /var/tmp is not on a disk"
else
    edit_agents "s|$NETLAB_DIR/gm1.sock|$disk/gm1.sock|" 1
    start
    check "with the socket on a disk, status says that no keys are kept" status_is 'any(.conditions[]; .cause == "no-handover")'
    check "and there is no file" [ ! -e "$disk/gm1.sock.keys" ]
    netlab_stop gm1
fi
rm -r "$disk"
e2e_end
