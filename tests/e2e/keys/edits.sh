#!/usr/bin/env bash
# A policy of 100 entries and ten edits of it in a minute, while two members restart all the time: between the two others no packet may be
# lost, and each edit is what all key servers and members have within seconds.
set -u
E2E=qed
NETLAB_CROWD=10.1.16.0/24 # the fourth member's network
. "$(dirname "$0")/../../lib/e2e.sh"

edits=10 period_s=6 entries=100

# policy_of N: the first entry is for all branches; the others name what edit N says.
policy_of() {
    local i
    echo '        policy = ( { src = "192.168.0.0/16"; dst = "192.168.0.0/16"; }'
    for ((i = 1; i < entries; i++)); do
        echo "        , { src = \"172.16.$i.0/24\"; dst = \"172.17.$1.0/24\"; protocol = \"tcp\"; dst_port = $((1000 + i)); }"
    done
    echo '        );'
}
write_policy() { # N, into the file of the first server
    policy_of "$1" > "$NETLAB_DIR/policy"
    awk -v new="$NETLAB_DIR/policy" '/^ *policy = \(/ { while ((getline line < new) > 0) print line; old = 1 }
        !old { print } /\);$/ { old = 0 }' "$NETLAB_DIR/ksd1.conf" > "$NETLAB_DIR/ksd1.new"
    chmod 600 "$NETLAB_DIR/ksd1.new"
    mv "$NETLAB_DIR/ksd1.new" "$NETLAB_DIR/ksd1.conf"
}
has_edit() { # N SERVER...
    local edit=$1 ks
    shift
    for ks in "$@"; do
        netlab_api "$ks" /v1/groups/G1 |
            json_test --arg dst "172.17.$edit.0/24" --argjson n "$entries" '.config.selectors | length == $n and all(.[1:][]; .dst == $dst)' || return 1
    done
}
member_has_edit() { # N MEMBER
    "$NETLAB_BIN/gm-agent" -s "$NETLAB_DIR/gm$2.sock" show crypto gdoi json |
        json_test --arg dst "172.17.$1.0/24" --argjson n "$entries" '[.selectors[] | select(.dst == $dst)] | length == $n - 1'
}
is_due() { [ $SECONDS -ge $due ]; }
# Ends when the file "restarting" is gone; a line for each restart, or for each that failed.
restart_always() {
    while [ -e "$NETLAB_DIR/restarting" ]; do
        netlab_stop "gm$1"
        netlab_start_gm "$1"
        if netlab_wait 30 netlab_registered "$1"; then echo registered; else echo "gm$1 did not register"; fi
    done > "$NETLAB_DIR/restarts$1"
}

netlab_up 4 3
netlab_psk > /dev/null
check "three key servers form one cluster" netlab_cluster 3
write_policy 0
kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
check "all have a policy of $entries entries" netlab_wait 10 has_edit 0 1 2 3
for n in 1 2 3 4; do
    netlab_gm_conf $n 10.1.11.2 10.1.12.2 10.1.21.2
    netlab_start_gm $n
done
for n in 1 2 3 4; do require "gm$n registers" netlab_wait 30 netlab_registered $n; done
for n in 2 3 4; do check "h1 and h$n hear each other" e2e_pings 1 $n; done

count=$((50 * edits * period_s))
e2e_ping_start ping12 h1 "$count" $((count / 10)) -i 0.02 192.168.14.10
e2e_ping_start ping21 h2 "$count" $((count / 10)) -i 0.02 192.168.13.10
touch "$NETLAB_DIR/restarting"
restart_always 3 &
restarts3=$!
restart_always 4 &
restarts4=$!
due=$SECONDS
for ((edit = 1; edit <= edits; edit++)); do
    write_policy "$edit"
    netlab_ksctl 1 reload --yes > /dev/null
    check "edit $edit is what all key servers have" e2e_within 5 has_edit "$edit" 1 2 3
    due=$((due + period_s))
    netlab_wait $period_s is_due
done
rm "$NETLAB_DIR/restarting"
wait $restarts3 $restarts4
for n in 1 2 3 4; do check "gm$n has the last edit" netlab_wait 30 member_has_edit $edits $n; done
for n in 3 4; do
    echo "# gm$n restarted $(grep -c registered "$NETLAB_DIR/restarts$n") times"
    check "gm$n registered after each restart" [ "$(grep -vc '^registered' "$NETLAB_DIR/restarts$n")" = 0 ]
done
check "no packet lost from h1 to h2" e2e_ping_lost_none ping12 "$count"
check "no packet lost from h2 to h1" e2e_ping_lost_none ping21 "$count"
for a in 1 2 3 4; do
    for ((b = a + 1; b <= 4; b++)); do
        check "h$a and h$b hear each other" e2e_pings $a $b
    done
done
e2e_end
