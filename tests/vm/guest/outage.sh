# shellcheck shell=bash
# Sites with the xfrm backend outlive their key servers (tests/lib/outage.sh). QUORATE_CASES selects other cases.
# A skip sets the kernel's wall clock, which SA lifetimes and anti-replay use, and moves the programs' other clocks by the same amount.
. /suite/sites.sh
. /suite/outage.sh
SHIPPED_CONF=/suite/ksd.conf SITES=(1 2) RENEWALS=1 MARGIN_S=10 HEALTHY_S=90 ELECTION_MS=2000
SID_BITS=$((QUORATE_LONG ? 12 : 8)) # Each SA takes 16 times as long to install with 12 bits.
cases=(gcm:quorum:12 replay:servers:12)
[ "$QUORATE_LONG" = 0 ] || cases=({cbc,gcm,replay}:{servers,power,quorum,branch}:12 {cbc,gcm,replay}:servers:72)

netlab_api() { netlab_in "ks$1" wget -qO- "http://127.0.0.1:8480$2"; }

skipped_s=0
printf '\0' > /tmp/clock
eval "plain_$(declare -f netlab_start)"
netlab_start() { LD_PRELOAD=/usr/bin/clock_pause.so CLOCK_PAUSE=/tmp/clock plain_netlab_start "$@"; }
clock_now() { echo "$EPOCHSECONDS"; }
await_ticks() { # COUNT: returns at the start of a second.
    local end=$((${EPOCHREALTIME%.*} + $1)) rest
    while ((${EPOCHREALTIME%.*} < end)); do
        printf -v rest 0.%06d $((999999 - 10#${EPOCHREALTIME#*.}))
        sleep "$rest"
    done
}
clock_skip() {
    local pids
    (($1 > 0)) || return 0
    mapfile -t pids < <(cat "$NETLAB_DIR"/{gm,ksd}?.pid 2> /dev/null)
    kill -STOP "${pids[@]}"
    printf '\0%d' $((skipped_s += $1)) 1<> /tmp/clock
    await_ticks 1 # This date command sets only whole seconds.
    date -s "@$((${EPOCHREALTIME%.*} + $1))" > /dev/null
    kill -CONT "${pids[@]}"
    await_ticks 1
}
# With anti-replay, the kernel drops packets until the agents have reacted to a skip. The long form therefore waits, and the short form
# pauses its ping.
clock_run() {
    if [ "${cipher:?}" != replay ]; then
        clock_skip $(($1 - 1))
    elif [[ $QUORATE_LONG = 0 && $1 -gt 20 ]]; then
        kill -STOP "$(< "$NETLAB_DIR/traffic.pid")"
        clock_skip $(($1 - 5))
        await_ticks 1
        kill -CONT "$(< "$NETLAB_DIR/traffic.pid")"
        traffic_lasts 3
    elif (($1 > 0)); then
        await_ticks "$1"
    fi
}

# Each key has SAs, and the kernel deletes them no earlier than the key expires, and at most five minutes later.
backend_keeps_keys() {
    local site json spi expires sa late_s
    for site in "${SITES[@]}"; do
        json=$(agent_json "$site") && [[ $json == *'"sends": true'* ]] || return
        while read -r spi expires; do
            sa=$(ip -n "q-gm$site" -s xfrm state list spi "$spi") && [ -n "$sa" ] || return
            while [[ $sa =~ expire\ add:\ soft\ [^,]*,\ hard\ ([0-9]+)[^-]*add\ ([0-9-]+\ [0-9:]+)(.*) ]]; do
                late_s=$(($(date -d "${BASH_REMATCH[2]}" +%s) + BASH_REMATCH[1] - expires)) sa=${BASH_REMATCH[3]}
                ((late_s >= -2 && late_s <= 300)) || { echo "site $site: SA $spi ends $late_s s after its key"; return 1; }
            done
        done < <(awk -F'[ ",:]+' -v now="$EPOCHSECONDS" '$2 == "remaining_s" { left = $3 }
            $2 == "spi" && $3 ~ /^0x/ && left > 0 { printf "%s %d\n", $3, now + left }' <<< "$json")
    done
    [ -n "${late_s:-}" ]
}

mkdir -p /dev/shm
for name in ${QUORATE_CASES:-${cases[*]}}; do outage_case "$name"; done
suite_end
