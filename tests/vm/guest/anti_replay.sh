# shellcheck shell=bash
# anti_replay.sh - time-based anti-replay with AES-CBC, judged by packets, logs and show commands.
#   site 1: backend "auto" (xfrm), no state file        site 3: user
#   site 2: xfrm, with a state file                     site 4: user, with datapath.replay_window
# A flow such as 1to2v6 is one-way traffic from site 1 to site 2 over IPv6.
# ANTI_REPLAY_CASES selects some of the cases that are listed at the end. QUORATE_LONG=1 adds flows and variations.
. /suite/sites.sh
AUTO_MAY_SELECT_USER=1
CHECK_LOG_BYTES=1500
lab=$NETLAB_DIR
window_ms=4000
activation_s=4
expired_ms=$((window_ms + 500))
pairs=({1to2,1to3,3to2,4to3}v{4,6})
to_xfrm=({1,3}to2v{4,6})
# Each packet costs the host several milliseconds, so the default form has few flows and low rates.
traffic=(1to2v4 2to3v6 3to1v6 1to4v4)
[ "$QUORATE_LONG" != 1 ] || traffic+=(2to1v6 1to3v4 3to2v4 4to3v6)
changes=(+wan +fragments +options +source +wan+fragments +options+fragments +wan+options)
declare -A recorded_ms paused_s
recent_drops=0 log_quiet_ms=0

long() { [ "$QUORATE_LONG" = 1 ]; }
show() { gm-agent -c "$lab/gm$1.conf" show crypto gdoi "${@:2}"; }
ksctl_at() { netlab_in "ks$1" ksctl "${@:2}"; }
edit_group() { sed -i "$1" "$lab/ksd1.conf" && ksctl_at 1 reload --yes; }
# every INTERVAL_S DEADLINE_S COMMAND...: like netlab_wait, for commands that are too expensive to start that often.
# It prints the output of the last attempt.
every() {
    local now end status
    clock
    end=$((now + $2 * 1000))
    until sleep "$1" && "${@:3}" > "$lab/attempt" 2>&1; status=$?; clock; ((status == 0 || now >= end)); do :; done
    [ $status = 0 ] || cat "$lab/attempt"
    return $status
}
# new_tek DEADLINE_S COMMAND...: runs the command, and waits until both xfrm sites send with another TEK.
new_tek() {
    local spi
    spi=$(sends_on 2)
    "${@:2}" || return
    every $((activation_s + 1)) "$1" has_switched 2 && every 0.2 5 has_switched 1
}
has_switched() { # SITE: from the TEK in "spi"
    local current
    current=$(sends_on "$1")
    echo "site $1 sends with ${current:-no TEK}"
    [[ -n $current && $current != "$spi" ]]
}
rollover() { # [COUNT]
    local i
    for ((i = 0; i < ${1:-1}; i++)); do new_tek 40 ksctl_at 1 rekey G1 || return; done
}

# --- Agents

start_gm() {
    # shellcheck disable=SC2016 # The inner shell expands these.
    netlab_start "gm$1" "gm$1" sh -c 'mount --bind "$0.boot_id" /proc/sys/kernel/random/boot_id &&
        CLOCK_PAUSE=$0.pause LD_PRELOAD=/usr/bin/clock_pause.so exec gm-agent -c "$0.conf"' "$lab/gm$1"
}
new_boot_id() { cat /proc/sys/kernel/random/uuid > "$lab/gm$1.boot_id"; }
# power_cycle SITE: replaces the router's namespace and its runtime files. Only the state file remains.
power_cycle() {
    local wan=10.1.$((12 + $1)) lan=192.168.$((12 + $1))
    netlab_stop "gm$1" KILL 2> /dev/null
    at "gm$1" 'link del wan0; link del lan0'
    ip netns del "q-gm$1"
    rm -f "$lab/gm$1".sock*
    new_boot_id "$1"
    netlab_namespace "gm$1"
    netlab_link wan "gm$1" "$wan.1/24" "gm$1" wan0 "$wan.2/24"
    netlab_link "gm$1" lan0 "$lan.1/24" "h$1" eth0 "$lan.10/24"
    at "gm$1" "route add default via $wan.1"
    at "h$1" "route add default via $lan.1"
    at wan "route add $lan.0/24 via $wan.2"
    netlab_in "gm$1" sysctl -qw net.ipv4.ip_forward=1
    dual_stack "$1"
    every 0.5 10 has_link_local "$1" # Neighbor discovery needs those addresses.
}
has_link_local() { [ -z "$(for name in wan "gm$1" "h$1"; do at "$name" 'addr show tentative'; done)" ]; }
start_and_register() { # SITE
    local before
    before=$(log_count "gm$1" INSTALL_POLICIES_SUCCESS)
    start_gm "$1"
    every 0.5 30 log_at_least "gm$1" INSTALL_POLICIES_SUCCESS $((before + 1))
}
# restart HANDED_OVER KILLED: one site is down for 8 s after SIGUSR2, and the other for almost 1 s after SIGKILL.
restart() {
    local now
    clock
    netlab_stop "gm$1" USR2
    sleep_until $((now + 8000))
    start_gm "$1"
    elapse 3000
    clock
    netlab_stop "gm$2" KILL 2> /dev/null
    sleep_until $((now + 900))
    start_gm "$2"
}

# --- Fresh traffic

stream_start() { # INTERVAL_MS [FLOW...]: the long form sends twice as often
    [ $# -gt 1 ] || set -- "$1" "${traffic[@]}"
    ! long || set -- $((($1 + 1) / 2)) "${@:2}"
    : > "$lab/stream.log"
    stream "$@" >> "$lab/stream.log" 2>&1 &
    stream_pid=$!
    netlab_wait 5 test -s "$lab/stream.log"
}
# stream_ends_with CONDITION: stops the stream, and prints the flows that do not satisfy the awk condition.
stream_ends_with() {
    kill "$stream_pid" && wait "$stream_pid"
    awk '$2 == "sent" { flows++; lost = $5; last_loss_ms = $11; if ($7 != 0 || !('"$1"')) { print; wrong = 1 } }
         $2 != "sent" && $1 != "started" { print; wrong = 1 }
         END { exit wrong || !flows }' "$lab/stream.log"
}
lost_none() { stream_ends_with 'lost == 0'; }
traffic_passes() { stream_start 400 && elapse 1500 && lost_none; }

# --- Copies. A SET names the recordings that were made together.

record() { # SET FLOW...
    local now
    mkdir -p "$lab/$1"
    esp_copy record "$lab/$1" "${@:2}" || return
    clock
    recorded_ms[$1]=$now
}
wait_for_age() { sleep_until $((${recorded_ms[$1]:-0} + ${2:-$expired_ms})); } # SET [MS]
delivered() { esp_copy delivered "$lab/$1" "${@:2}"; }                          # SET COPY...
dropped_for() {                                                                 # MS SET COPY...
    local status=0
    esp_copy dropped "$lab/$2" "$1" "${@:3}" || status=$?
    count_drops $(($1 == 0 && $# <= 10 ? 4 : 10)) # A short list has at most four copies per site.
    return $status
}
dropped() { dropped_for 0 "$@"; }
copies_expire() { # [FLOW...]
    [ $# -gt 0 ] || set -- "${pairs[@]}"
    record probe "$@" && delivered probe "$@" && wait_for_age probe && dropped probe "$@"
}
altered() { # FLOW...: prints all altered copies
    local flow
    for flow in "$@"; do echo "${changes[@]/#/$flow}"; done
}
# in_background COMMAND...; background_result: its output and status
in_background() {
    "$@" > "$lab/background.out" 2>&1 &
    background=$!
}
background_result() {
    local status=0
    wait "$background" || status=$?
    cat "$lab/background.out"
    count_drops 10
    return $status
}

# --- Reports of dropped copies

# A site logs at most ten drops per minute. recent_drops is an upper bound of those since the last quiet minute.
count_drops() {
    local now
    clock
    ((now < log_quiet_ms)) || recent_drops=0
    recent_drops=$((recent_drops + $1)) log_quiet_ms=$((now + 61000))
}
wait_for_log_quota() { ((recent_drops + ${1:-4} <= 10)) || sleep_until "$log_quiet_ms"; } # [MESSAGES]
sender_of() { if [[ $1 == *v6* ]]; then echo "fd00:${1:0:1}::10"; else host "${1:0:1}"; fi; }
# These three print one line per report: the sender, the receiver's pseudotime and the packet's, in seconds.
log_reports() {
    sed -nE 's/.*TIMEBASED_REPLAY_FAILED.*my_pseudotime = ([0-9.]+) secs, peer_pseudotime = ([0-9.]+) secs, replay_window = 4 .*src_ip = ([^,]+),.*/\3 \1 \2/p' \
        "$lab/gm$1.log"
}
history_reports() { show "$1" gm replay | sed -nE 's/.*src=([^;]+); my_pst=([0-9.]+) secs; peer_pst=([0-9.]+) secs; win=4$/\1 \2 \3/p'; }
json_reports() {
    show "$1" gm replay json | tr -d '",' | awk '$1 == "src:" { source = $2 } $1 == "my_pseudotime_us:" { mine = $2 }
        $1 == "peer_pseudotime_us:" { peer = $2 }
        $1 == "}" && peer != "" { printf "%s %.2f %.2f\n", source, mine / 1e6, peer / 1e6; peer = "" }'
}
# reports_all FUNCTION SITE SINCE_S AGE_MS COPY...: each copy for this site has a report after that pseudotime,
# whose two times differ by the age of the copy.
reports_all() {
    local copy senders=''
    for copy in "${@:5}"; do [ "${copy:3:1}" != "$2" ] || senders+=" $(sender_of "$copy")"; done
    "$1" "$2" | awk -v senders="$senders" -v since="$3" -v age="$4" '
        { print; error = ($2 - $3) * 1000 - age }
        since > 0 && $2 >= since - 1 && error > -2000 && error < 2000 { found[$1] = 1 }
        END {
            for (i = split(senders, sender); i > 0; i--)
                if (!found[sender[i]]) { print "no report of", sender[i], "after", since, "with an age of", age, "ms"; missing = 1 }
            exit missing
        }'
}
check_dropped_and_reported() { # TEXT SET COPY...
    local now site since_s expected
    since_s=$(show 3 gm replay | awk '/Replay Value/ { print $4; exit }')
    clock
    expected=("$since_s" $((now - ${recorded_ms[$2]:-0})) "${@:3}")
    check "$1 are dropped" dropped "${@:2}"
    for site in 2 3; do
        [[ ${*:3} == *to$site* ]] || continue
        check "site $site logs each sender and both times" every 1 5 reports_all log_reports $site "${expected[@]}"
        long || [ "$2" = plain ] || continue
        check "site $site shows them in its error history" reports_all history_reports $site "${expected[@]}"
        check "site $site shows them in JSON" reports_all json_reports $site "${expected[@]}"
    done
}

# --- The setting

# set_replay on|off [SITE]: the site loses the first copy of the rekey.
set_replay() {
    local edit='s/window_ms = [0-9]*/window_ms = 0/'
    [ "$1" = off ] || edit="s/window_ms = 0/window_ms = $window_ms/"
    [ $# = 1 ] || netlab_in wan nft "table ip loss { chain first { type filter hook forward priority 0;
        ip daddr 10.1.$((12 + $2)).2 udp sport 848 udp length > 300 limit rate 1/hour burst 1 packets counter drop; }; }"
    replay=$1
    new_tek 40 edit_group "$edit" || return
    [ $# = 1 ] || { netlab_in wan nft list table ip loss | grep 'counter packets 1 ' && netlab_in wan nft delete table ip loss; }
}
need_replay() { [ "$replay" = "$1" ] || { check "replay is turned $1" set_replay "$1" && elapse 10000; }; }
switch_without_loss() { # on|off [SITE]
    stream_start 230
    check "replay is turned $1${2:+, and site $2 loses the first copy of the rekey}" set_replay "$@"
    elapse 6000
    check "no packet is lost" lost_none
}

# --- Cases

# A receiver with replay_window must tell a rebooted sender from a replay.
sender_reboot() {
    local flows=(1to4v{4,6}) drops=$recent_drops
    stream_start 1 1to4v4
    if long; then elapse 2000; else elapse 100; fi # The long form sends more packets than the window holds.
    check "site 4 accepts a burst from site 1" lost_none
    check "packets are recorded" record before "${flows[@]}"
    check "site 4 drops immediate copies" dropped before "${flows[@]}"
    power_cycle 1
    check "site 1 registers after a reboot" start_and_register 1
    stream_start 100 "${flows[@]}"
    elapse 1500
    if [ "$replay" = on ]; then
        check "site 4 accepts all its packets" lost_none
    else
        check "site 4 accepts its packets, except perhaps the first" stream_ends_with 'last_loss_ms <= 0'
    fi
    check "packets are recorded" record after "${flows[@]}"
    stream_start 100 "${flows[@]}"
    check "copies from after the reboot are dropped" dropped_for 300 after "${flows[@]}"
    check "copies from before the reboot are dropped" dropped_for 300 before "${flows[@]}"
    check "also when they alternate" eval 'dropped after "${flows[@]}" && dropped before "${flows[@]}"'
    check "the copies displace no fresh packet" lost_none
    recent_drops=$drops # Site 4's log is not examined.
}
case_counter_window_alone() { need_replay off && sender_reboot; }
case_counter_window() { need_replay on && sender_reboot; }

case_enable() {
    local now
    need_replay off
    check "packets are recorded without replay" record earlier "${pairs[@]}"
    wait_for_age earlier
    check "control: old copies are delivered" delivered earlier "${pairs[@]}"
    # Even without replay, xfrm drops ESP after IPv6 options, and the user backend drops ESP with changed addresses.
    check "control: so are altered ones" delivered earlier "${changes[@]/#/1to2v4}" 1to2v6+{wan,source,fragments,wan+fragments} \
        1to3v{4,6}+{fragments,options}
    clock
    enabled_ms=$now
    switch_without_loss on 2
    check 'backend "auto" stays on xfrm' eval 'show 1 | grep "works (xfrm)" && ! grep "user.*selected" "$lab/gm1.log"'
}
case_earlier_key() { # after case_enable, and before any further rekey
    stream_start 3100
    sleep_until $((enabled_ms + 70000))
    check "after 70 s, recordings made under the earlier key are dropped" dropped earlier "${pairs[@]}"
    check "no packet is lost meanwhile" lost_none
}

case_copies() {
    local site before=()
    need_replay on
    wait_for_log_quota 10
    for site in 2 3; do before[site]=$(log_count gm$site TIMEBASED_REPLAY_FAILED); done
    check "packets are recorded" record plain "${pairs[@]}"
    wait_for_age plain $((window_ms - 1000))
    check "control: copies inside the window are delivered" delivered plain "${pairs[@]}"
    wait_for_age plain
    check_dropped_and_reported "older copies" plain "${pairs[@]}"
    check "repeated copies are dropped" dropped_for 1000 plain 1to2v4 3to2v6 1to3v4
    elapse 3000
    for site in 2 3; do
        check "site $site logs at most ten" not log_at_least gm$site TIMEBASED_REPLAY_FAILED $((before[site] + 11))
    done
}

case_altered_copies() {
    local copies
    read -rd '' -a copies < <(altered "${pairs[@]}")
    need_replay on
    wait_for_log_quota
    check "packets are recorded" record altered "${pairs[@]}"
    check "control: fragmented copies inside the window are delivered" delivered altered "${pairs[@]/%/+fragments}"
    wait_for_age altered
    check_dropped_and_reported "older altered copies" altered 1to2v4+wan 1to2v6+fragments 3to2v4+fragments 3to2v6+wan \
        1to3v4+fragments 1to3v6+options 4to3v4+options 4to3v6+fragments
    check "older copies are dropped with every alteration" dropped altered "${copies[@]}"
}

case_rollovers() {
    need_replay on
    stream_start 330
    check "nine rollovers" rollover 9
    check "packets are recorded" record rolled "${pairs[@]}"
    check "the tenth rollover" rollover
    wait_for_age rolled
    check "old copies under the previous key are dropped" dropped rolled "${pairs[@]}"
    elapse $((activation_s * 1000 + 1000)) # until the previous key is deactivated
    check "no packet is lost" lost_none
}

case_wall_clock() {
    local step
    need_replay on
    stream_start 430
    for step in 3600 -7200; do
        check "packets are recorded" record stepped "${pairs[@]}"
        date -s "@$((EPOCHSECONDS + step))" > /dev/null
        wait_for_age stepped
        check "after a step of $step s, old copies are dropped" dropped stepped "${pairs[@]}"
    done
    ! long || check "a rollover works" rollover
    check "no packet is lost" lost_none
}

restart_without_loss() { # HANDED_OVER KILLED
    local old=(3to{1,2}v{4,6})
    check "packets are recorded" record restart "${old[@]}"
    wait_for_age restart
    stream_start 330
    in_background dropped_for 14000 restart 3to1v4 3to2v6
    restart "$@"
    check "old copies are dropped throughout the restarts" background_result
    elapse 4000
    check "no packet is lost when site $1 hands over and site $2 is killed" lost_none
}
case_restarts() {
    need_replay on
    restart_without_loss 1 2
    ! long || restart_without_loss 2 1
    check "new recordings expire" copies_expire "${pairs[@]}" 2to1v4
}

case_restarts_without_server() {
    local site minutes=3
    need_replay on
    netlab_in wan nft 'table ip outage { chain servers { type filter hook forward priority 0; udp dport 848 drop; }; }'
    restart_without_loss 2 1
    stream_start 5100
    elapse $((minutes * 60000))
    check "after $minutes minutes without a key server, new recordings expire" copies_expire "${pairs[@]}" 2to1v4 3to1v6
    check "no packet is lost without a key server" lost_none
    stream_start 1100
    local before=("$(log_count gm1 GM_REGS_COMPL)" "$(log_count gm2 GM_REGS_COMPL)")
    netlab_in wan nft delete table ip outage
    for site in 1 2; do
        check "site $site registers again" every 3 300 log_at_least gm$site GM_REGS_COMPL $((before[site - 1] + 1))
    done
    elapse 6000
    check "no packet is lost when the key server returns" lost_none
}

case_receiver_reboot() {
    local site
    need_replay on
    check "packets are recorded" record reboot "${pairs[@]}"
    wait_for_age reboot
    for site in 2 3; do power_cycle $site; done
    for site in 2 3; do check "site $site registers after a reboot" start_and_register $site; done
    recent_drops=0
    check_dropped_and_reported "copies from before the reboot" reboot "${pairs[@]}"
    check "fresh packets pass" traffic_passes
    long || return 0
    power_cycle 2
    in_background dropped_for 4000 reboot 1to2v{4,6}{,+wan}
    check "site 2 registers after another reboot" start_and_register 2
    check "no copy is delivered while it starts" background_result
}

case_ruleset() {
    local before restored="xfrm: the $rules" # The guard's table has its own, earlier message.
    need_replay on
    check "packets are recorded" record flush "${to_xfrm[@]}"
    netlab_in gm2 nft list ruleset > "$lab/ruleset"
    wait_for_age flush
    wait_for_log_quota
    before=$(log_count gm2 "$restored")
    netlab_in gm2 nft flush ruleset
    check "site 2 restores a flushed ruleset" netlab_wait 10 log_at_least gm2 "$restored" $((before + 1))
    check_dropped_and_reported "old copies" flush "${to_xfrm[@]}"
    check "fresh packets pass" traffic_passes
    held 2
    netlab_in gm2 nft flush ruleset
    check "old copies are also dropped before the agent reacts to a flush" dropped flush 1to2v{4,6}{,+wan}
    let_go 2 "$restored"
    check "the output of nft list ruleset can be loaded" netlab_in gm2 nft -f - <<< "flush ruleset; include \"$lab/ruleset\""
    check "site 2 repairs the loaded tables" netlab_wait 10 log_at_least gm2 "$restored" $((before + 3))
    check "fresh packets pass after that" traffic_passes
    check "and new recordings expire" copies_expire "${to_xfrm[@]}"
    stream_start 700 1to2v4
    netlab_in gm2 nft flush set ip quorate_gdoi0_replay fresh
    elapse 6000
    check "traffic resumes after the elements alone were flushed" stream_ends_with 'last_loss_ms < 4000'
}

# Only the agent's clocks stand still. The kernel's timers continue, unlike those of a paused machine.
pause_and_resume() { # SITE FLOW...
    local byte
    held "$1"
    elapse 8000
    paused_s[$1]=$((${paused_s[$1]:-0} + 8))
    printf -v byte '\\x%02x' "${paused_s[$1]}"
    printf %b "$byte" 1<> "$lab/gm$1.pause"
    kill -CONT "$(< "$lab/gm$1.pid")"
    stream_start 700 "${@:2}"
    elapse 20000
    stream_ends_with 'last_loss_ms < 15000'
}
case_pause() {
    need_replay on
    check "xfrm site 2 only sends, and recovers from a pause within 15 s" pause_and_resume 2 2to1v4
    check "xfrm site 1 recovers with traffic in both directions" pause_and_resume 1 1to2v4 2to1v4 1to3v6 3to1v6
    if long; then
        check "user site 3 only sends, and recovers" pause_and_resume 3 3to2v6
        check "xfrm site 2 only sends to a user site, and recovers" pause_and_resume 2 2to3v6
        check "user site 3 only sends to a user site, and recovers" pause_and_resume 3 3to4v4
        check "user site 3 recovers with traffic in both directions" pause_and_resume 3 3to2v4 2to3v4
    fi
    elapse 180000 # After a step forward, the check lags for this long.
    check "new recordings expire" copies_expire "${pairs[@]}" 2to1v4
}

set_counter() { # SITE NUMBER: in every SA on which the site sends
    local spi destination found=1
    spi=$(sends_on "$1")
    for destination in $(at "gm$1" 'xfrm policy list dir out' | grep -B1 "$spi" | awk '$1 == "tmpl" { print $5 }' | sort -u); do
        netlab_in "gm$1" ipsec_knob sequence "$destination" "${spi#spi }" "$2" || return
        found=0
    done
    return $found
}
all_healthy() { local text; text=$(ksctl_at 1 status); echo "$text"; [[ $text == *'4 in total, 4 healthy'* ]]; }
notes_lead() { gm-agent -c "$lab/gm1.conf" explain | grep 'packets per second'; }
case_counter_ahead() {
    need_replay on
    check "control: all branches are healthy" every 5 90 all_healthy
    stream_start 2100
    check "site 1's counter is set far ahead" set_counter 1 0x60000000
    check "site 1 notes it" every 5 60 notes_lead
    check "they stay healthy" not every 10 60 not all_healthy
    check "no packet is lost" lost_none
    stream_start 700
    check "site 1's counter is set close to its end" set_counter 1 0xf0000100
    elapse 10000
    check "no packet is lost, also at a site with replay_window" lost_none
    check "recordings under its new SA expire" copies_expire
}

has_day_long_sa() { netlab_in gm1 ip -s xfrm state | grep -E 'expire add: .*hard 8[0-9]{4}\('; }
case_long_lifetime() {
    need_replay on
    stream_start 900
    edit_group 's/lifetime_s = 7200/lifetime_s = 86400/'
    elapse 6000
    check "a rollover with tek.lifetime_s = 86400" rollover
    check "the kernel has that key" has_day_long_sa
    check "recordings expire" copies_expire
    check "no packet is lost" lost_none
    long || return 0
    stream_start 10100
    elapse 120000
    check "two minutes later, recordings expire" copies_expire
    check "no packet is lost" lost_none
}

case_disable() {
    need_replay on
    switch_without_loss off 3
    check "packets are recorded" record disabled "${pairs[@]}"
    wait_for_age disabled
    check "old copies are delivered again" delivered disabled "${pairs[@]}"
    long || return 0
    switch_without_loss on 3
    switch_without_loss off 2
    switch_without_loss on
    check "recordings expire" copies_expire
}

# With this module, the kernel decrypts ESP for a local address before any nftables hook.
case_offload() {
    need_replay on
    modprobe esp4_offload
    netlab_in gm2 gro on wan0
    netlab_in wan gro feed gm2
    check "recordings expire with ESP offload" copies_expire 1to2v4 2to1v4
    check "also if they are addressed to the router" dropped probe 1to2v4+wan
}

join_cluster() { # N
    netlab_ksd_cluster_conf "$1"
    netlab_start "ksd$1" "ks$1" ksd -c "$lab/ksd$1.conf" --join "$(ksctl_at 1 cluster token)"
}
has_voters() { ksctl_at 1 cluster status --json | grep -E "\"voters\": ?$1"; }
case_failover() {
    local n
    need_replay on
    for n in 2 3; do
        join_cluster $n
        check "key server $n joins" every 2 40 has_voters $n
    done
    stream_start 430
    netlab_stop ksd1 KILL 2> /dev/null
    check "a surviving key server replaces the TEK" new_tek 40 every 3 40 ksctl_at 2 rekey G1
    check "recordings expire" copies_expire
    check "no packet is lost" lost_none
}

# With this ACL, the emulated agents reconcile less often than the rules of a short window need new elements.
case_slow_passes() {
    local round
    need_replay on
    mixed_acl 250
    check "the group gets a long ACL and a window of 2 s" new_tek 90 edit_group "s/window_ms = $window_ms/window_ms = 2000/"
    elapse 10000
    for round in {1..30}; do
        record slow 1to2v4 && wait_for_age slow 2300
        check "copy $round is dropped" dropped slow 1to2v4
    done
}

leaves_no_table() { netlab_stop "gm$1" OPEN && netlab_in "gm$1" nft list tables > "$lab/tables" && ! grep quorate_ "$lab/tables"; }
case_stop() {
    local site
    need_replay on
    for site in 1 2 3; do check "site $site leaves no nftables table after gm-agent open" leaves_no_table $site; done
}

modprobe -qa aesni_intel sha256-ssse3
netlab_up 4 3
dual_stack 1 2 3 4
netlab_psk > /dev/null
ksd_conf aes256-sha256 7200 259200
acl "$permit6"
delays $activation_s $activation_s
sed -i 's|retransmit_s = 10;|retransmit_s = 2;|; s|short_lifetimes = false|short_lifetimes = true|; s|members = \[|& "10.1.16.0/24",|' "$lab/ksd1.conf"
sed -i 's/short_lifetimes/replay = { window_ms = 0; }; &/' "$lab/ksd1.conf"
echo 'cluster = { listen = "10.1.11.2"; priority = 100; };' >> "$lab/ksd1.conf"
for site in 1 2 3 4; do
    netlab_gm_conf $site 10.1.11.2 10.1.12.2 10.1.21.2
    without_path_probes $site # Every rejected packet must be one of the copies.
    new_boot_id $site
    : > "$lab/gm$site.log"
    printf '\0' > "$lab/gm$site.pause"
done
use_backend xfrm 2
use_backend user 3 4
echo "state_file = \"$lab/gm2.state\";" >> "$lab/gm2.conf"
echo 'state_file = "";' >> "$lab/gm1.conf"
sed -i 's/"user";/& replay_window = 1024;/' "$lab/gm4.conf"
replay=off
netlab_start ksd1 ks1 ksd -c "$lab/ksd1.conf"
check "the cluster is bootstrapped" every 1 30 ksctl_at 1 cluster init
for site in 1 2 3 4; do check "site $site is registered" start_and_register $site; done
check "traffic passes" every 1 10 traffic_passes
[ "$failed" = 0 ] || { suite_end; exit; }

# The order avoids waiting for the log's quota. The last two cases stop programs permanently.
cases=(counter_window_alone enable copies earlier_key rollovers altered_copies wall_clock restarts receiver_reboot ruleset)
! long || cases+=(restarts_without_server counter_window)
cases+=(pause counter_ahead long_lifetime offload disable)
! long || cases+=(slow_passes)
cases+=(failover stop)
for name in ${ANTI_REPLAY_CASES:-${cases[*]}}; do
    echo "# $name"
    "case_$name"
done
suite_end
