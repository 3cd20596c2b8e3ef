#!/usr/bin/env bash
# Three key servers and two enrolled agents run for two days with the timers of deploy/config/ksd.conf, on a clock that skips the idle time.
# Sites reach each other after every renewal, and after every change of the sending key.
set -u
E2E=qst
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/clock_skip.sh"
DAYS=2

eval "lab_$(declare -f netlab_ksd_conf)"
netlab_ksd_conf() {
    local timers='^ *\(kek\|tek\|rekey\) = {'
    lab_netlab_ksd_conf 1
    grep "$timers" "$root/deploy/config/ksd.conf" | sed -i -e "/$timers/d" -e '/server_address/r /dev/stdin' "$NETLAB_DIR/ksd1.conf"
}
# keys FILTER: applies it to an array of the server's view and the two agents'.
keys() {
    {
        netlab_api 1 /v1/groups/G1/policy
        for n in 1 2; do "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$n.conf" show crypto gdoi json; done
    } | json_test -cs "select(length == 3) | $1"
}
# Succeeds once no renewal is due and the agents have the newest keys. Sets the time until the next renewal or change of the sending key.
settled() {
    idle_s=$(keys 'select(map([.kek.spi, (.teks | max_by(.remaining_s).spi)] | map(ascii_downcase | ltrimstr("0x"))) | unique | length == 1)
        | [(.[0] | .kek, .teks[]).renewal_in_s, (.[1].teks[].sends_in_s | select(. > 0)) | numbers] | min | select(. > 0)')
}
run_until() { # SECONDS
    while netlab_wait 30 settled && e2e_pings 1 2 > /dev/null; do
        (($(clock_now) < $1)) || return 0
        clock_skip $((idle_s + 1))
    done
    echo "# after $(clock_now) s: $(keys .)"
    return 1
}
is_healthy() { netlab_api 1 /v1/health | json_test '.state == "healthy" and .branches.healthy == 2'; }

require "the programs share a clock" clock_skip_begin
e2e_start_three
require "the sites reach each other for $DAYS days" run_until $((DAYS * 86400))
for key in KEK:kek 'TEK:teks[0]'; do
    check "the ${key%:*} was renewed as often as its lifetime requires" \
        keys "$(e2e_log_count gm1 "SA_${key%:*}_UPDATED") >= $DAYS * 86400 / .[0].${key#*:}.lifetime_s"
done
for n in 1 2; do check "gm$n got all its keys by rekey" e2e_registered_once gm$n; done
check "status is healthy" netlab_wait 30 is_healthy
e2e_end
