#!/usr/bin/env bash
# A branch without systemd and without the package's directories, on a router that forwards by itself. The commands that enrolment
# prints must work, and no way of ending the agent may let protected traffic pass in cleartext.
set -u
E2E=qns
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
netlab_up 2 1
netlab_psk > /dev/null
require "the key server starts" netlab_cluster 1
netlab_gm_conf 2 10.1.11.2
netlab_start_gm 2

host=$dir/host
mkdir -p "$host"/{etc,run,var/lib}
cp /etc/ld.so.cache "$host/etc"
# shellcheck disable=SC2016 # The inner shell expands it.
enter=(env "PATH=$NETLAB_BIN:$PATH" sh -c 'for d in etc run var/lib; do mount -n --bind "$0/$d" "/$d" || exit; done; exec "$@"' "$host")
agent() { netlab_in gm1 "${enter[@]}" gm-agent "$@"; }
enrol() { agent enrol --server 10.1.11.2 --token "$(netlab_ksctl 1 enrol token G1 10.1.13.2 2> /dev/null)" > "$dir/enrol.log" 2>&1; }
printed() { sed -n "s/^  - $1.*: gm-agent /gm-agent /p" "$dir/enrol.log" | grep .; } # START_OF_STEP
flows() { netlab_wait 20 netlab_in h1 ping -nq -c 1 -W 0.2 192.168.14.10; }
start() { netlab_start gm1 gm1 "${enter[@]}" "${start_command[@]}" && flows; }
has_ended() { ! grep -qs '^State:.[^Z]' "/proc/$1/status"; }
stop_with() { # SIGNAL: sets $status
    local pid
    pid=$(< "$dir/gm1.pid")
    kill -s "$1" "$pid" && netlab_wait 20 has_ended "$pid" || return
    wait "$pid" 2> /dev/null
    status=$?
    rm "$dir/gm1.pid"
}
netlab_in wan nft 'table ip watch { counter clear {}; chain input { type filter hook prerouting priority 0;
    ip saddr 192.168.13.10 ip protocol icmp counter name clear; }; }'
leaked() { # Sends protected packets, and prints how many the WAN has ever seen in cleartext.
    netlab_in h1 ping -nq -c 3 -i 0.01 -W 0.1 192.168.14.10 > /dev/null
    netlab_in wan nft -j list counter ip watch clear | jq '.nftables[].counter.packets // empty'
}
is_closed() { same_value "$(leaked)" 0; }

require "enrolment creates its directory" enrol
read -ra close_command < <(printed 'At every boot')
read -ra start_command < <(printed 'Start the agent')
require "the printed command closes the branch" netlab_in gm1 "${enter[@]}" "${close_command[@]}"
check "no cleartext before the first start" is_closed
require "the printed command starts the agent" start
check "the state file survives a reboot" netlab_wait 10 test -s "$host/var/lib/quorate-gm/gm-agent.conf.state"
check "the directories have the modes of the package" \
    same_value "$(stat -c %a "$host"/{etc/quorate,run/quorate,var/lib/quorate-gm} | xargs)" '755 750 700'

for ending in TERM:0 INT:0 USR2:75 KILL:137; do
    require "SIG${ending%:*} ends the agent" stop_with "${ending%:*}"
    check "its exit status is ${ending#*:}" same_value "$status" "${ending#*:}"
    check "no cleartext while it is stopped" is_closed
    require "traffic resumes after a start" start
done

# An agent of 0.4.0 that lacked /var/lib/quorate-gm kept its state next to the socket.
require "the agent stops" stop_with TERM
mv "$host/var/lib/quorate-gm/gm-agent.conf.state" "$host/run/quorate/gm-agent.sock.state"
rm -r "$host/var/lib/quorate-gm"
sed -i 's/^datapath = {/& close_on_exit = false; transit = "off";/' "$host/etc/quorate/gm-agent.conf"
require "it starts with the files of an older release" start
check "and keeps using their state file" test ! -e "$host/var/lib/quorate-gm"
check "no cleartext so far" is_closed
require "SIGTERM ends it" stop_with TERM
check "the deleted setting lets no cleartext pass" is_closed
finish
