#!/usr/bin/env bash
# What goes as it should writes no line of severity error or worse: a founding, joins, members that register, rekeys, and each key server
# stopped and started again. And the numbers of events go on over a restart, for whoever reads them by number.
set -u
E2E=qqt
. "$(dirname "$0")/../../lib/e2e.sh"

errors() { ! grep -hE '%[A-Z]+-[0-3]-' "$NETLAB_DIR"/*.log; }
last_event() { netlab_api "$1" '/v1/events?limit=512' | jq .last; }
after() { netlab_api "$1" "/v1/events?after=$2&limit=512" | json_test '.events[0].name == "API_LISTENING" or (.events | map(.name) | index("STARTED") != null)'; }
start() { netlab_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$1.conf"; }

e2e_start_three
check "a rekey" netlab_ksctl 1 rekey G1
check "nobody complains of a founding, two joins and two members" errors
for n in 2 3 1; do
    seen=$(last_event $n)
    netlab_stop ksd$n
    start $n
    check "ks$n is stopped and started again" netlab_wait 30 netlab_api $n /readyz
    check "its events go on behind number $seen" after $n "$seen"
done
check "nobody complains of restarts" errors
seen=$(last_event 2)
netlab_stop ksd2 KILL
start 2
check "ks2 is killed and started again" netlab_wait 30 netlab_api 2 /readyz
check "its events go on there too" after 2 "$seen"
e2e_end
