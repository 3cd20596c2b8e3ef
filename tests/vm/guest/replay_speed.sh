# shellcheck shell=bash
# replay_speed.sh - throughput of the xfrm backend with time-based anti-replay, divided by that without, with AES-CBC.
# It measures one TCP stream and UDP datagrams with 64 bytes of payload, for both address families. The group alternates
# between the two settings ROUNDS times. Prints the medians and asserts nothing about time.
# Not run by default: tests/vm/run.sh replay_speed.sh
. /suite/lib.sh # Each measurement starts from a clean kernel, which an enrolled agent does not leave.
rounds=${ROUNDS:-3}
loads=(TCP 'small UDP')
addresses=(192.168.14.10 fd00:2::10)
declare -A rates options=([TCP]='-t 3' ['small UDP']='-t 1 -u -b 0 -l 64 -w 4M')

modprobe -qa aesni_intel sha256-ssse3
# Sender and receiver share one CPU, so the socket must hold the datagrams of a whole time slice.
sysctl -qw net.core.rmem_max=4194304 net.core.wmem_max=4194304
netlab_up 2 1
dual_stack 1 2
netlab_psk > /dev/null
for i in 1 2; do netlab_gm_conf $i 10.1.11.2 && use_xfrm $i; done
netlab_start iperf h2 iperf3 -s

is_time_based() { gm-agent -c "$NETLAB_DIR/gm1.conf" show crypto gdoi | grep 'Time Based'; }
received_kbit() { # ADDRESS LOAD
    # shellcheck disable=SC2086 # The options are separate words.
    netlab_in h1 iperf3 -c "$1" -f k ${options[$2]} | awk '/receiver/ { print $7 }'
}
# Each measurement has a new group, so that no key or rule of the other setting remains.
measure() { # on|off
    local to load rate name
    ksd_conf aes256-sha256
    acl "$permit6"
    [ "$1" = on ] || sed -i 's/short_lifetimes/replay = { window_ms = 0; }; &/' "$NETLAB_DIR/ksd1.conf"
    start_all 1 2
    if [ "$1" = on ]; then check "replay is on" is_time_based; else check "replay is off" not is_time_based; fi
    for to in "${addresses[@]}"; do
        check "$to is reachable" netlab_wait 10 reach h1 -s 1452 "$to" # The host learns the path MTU.
        for load in "${loads[@]}"; do
            rate=$(received_kbit "$to" "$load")
            [ "${rate:-0}" != 0 ] || check "$load reaches $to" false
            rates[$1 $load $to]+="$rate "
        done
    done
    check "no packet was rejected as old" not grep TIMEBASED_REPLAY_FAILED "$NETLAB_DIR"/gm?.log
    [ "$failed" = 0 ] || { suite_end; exit; }
    for name in gm1 gm2 ksd1; do netlab_stop $name; done
    rm -rf "$NETLAB_DIR"/ks1.data/* "$NETLAB_DIR"/gm?.{log,sock.*}
}
median() { tr ' ' '\n' <<< "${1% }" | sort -n | sed -n "$(((rounds + 1) / 2))p"; }

for ((round = 0; round < rounds; round++)); do
    measure off
    measure on
done
for load in "${loads[@]}"; do
    for to in "${addresses[@]}"; do
        on=${rates[on $load $to]} off=${rates[off $load $to]}
        ratio=$(awk -v on="$(median "$on")" -v off="$(median "$off")" 'BEGIN { printf "%.3f", on / off }')
        echo "$load to $to: $ratio (kbit/s with replay: ${on% }; without: ${off% })"
    done
done
suite_end
