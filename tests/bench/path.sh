#!/usr/bin/env bash
# Throughput and latency of the user backend between two sites, relative to a peer in the same round. Asserts nothing about time.
#   tests/bench/path.sh [ROUNDS [VARIANT...]]     default: 10 rounds of wireguard-go cbc gcm cbc-openssl gcm-openssl
# Each variant has its own namespaces, and the order is shuffled in each round. Ratios are relative to the first variant.
#   wireguard-go                  Debian 13's (0.0.20231211), which is fetched into build/wireguard-go
#   cbc, gcm                      gm-agent with default settings and AES-256-CBC with HMAC-SHA-256, or AES-256-GCM
#   cbc-openssl, gcm-openssl      the same with engine = "openssl"
#   cbc-baseline, gcm-baseline    the gm-agent that QUORATE_BASELINE names, such as the last release's
# TESTS selects among these, and a ping runs beside each. DURATION is in seconds, and DATAPATH adds settings such as "threads = 2;".
#   tcp      one TCP stream
#   small    as many 100-byte datagrams as the host can send
#   paced    one TCP stream at 300 Mbit/s
#   wan      four TCP streams with a round trip of 50 ms, for three times the duration
# All namespaces share this machine's cores. CPU time is that of both daemons, including the kernel's work in their system calls.
# The WAN's MTU is 1,500 bytes. One stream is limited by the sending agent's thread, whereas wireguard-go uses all cores, so the ratios
# depend on the processor. This wireguard-go needs about 10% more CPU time than version 0.0.20250522.
set -u
baseline=${QUORATE_BASELINE:+$(realpath "$QUORATE_BASELINE")}
cd "$(dirname "$(readlink -f "$0")")/../.." || exit
root=$PWD rounds=${1:-10} variants=("${@:2}")
((${#variants[@]} > 0)) || variants=(wireguard-go cbc gcm cbc-openssl gcm-openssl)
: "${QUORATE_BIN:=$root/build/bench/bin}" "${TESTS:=tcp small paced wan}" "${DURATION:=3}"
NETLAB_BIN=$QUORATE_BIN NETLAB_PATIENCE=4
. deploy/netlab.sh
. tests/lib/debian_base.sh
. tests/lib/wan.sh
target=192.168.14.10 work=$(mktemp -d)

fail() { echo "tests/bench/path.sh: $*" >&2; exit 1; }
use() { variant=${variants[$1]} NETLAB=qpath$$v$1 NETLAB_DIR=$work/$1; }
trap 'for i in "${!variants[@]}"; do use "$i"; netlab_down; done; rm -rf "$work"' EXIT

# A veth pair would carry packets of 64 kB. A real WAN carries 1,500 bytes, and the router's network card coalesces them.
use_wire_size_packets() { # SITE
    netlab_in "gm$1" ethtool -K wan0 tso off tx-udp-segmentation off gro on > /dev/null &&
        netlab_in wan ethtool -K "gm$1" tso off tx-udp-segmentation off > /dev/null
}

start_wireguard() { # INDEX
    local n device tree=$root/build/wireguard-go
    [ -d "$tree" ] || { debian_unpack "$work/apt" trixie "$(dpkg --print-architecture)" "$tree.$$" wireguard-go && mv -T "$tree.$$" "$tree"; } ||
        fail "cannot fetch wireguard-go"
    for n in 1 2; do (umask 077; wg genkey > "$NETLAB_DIR/wg$n") || fail "wg is missing (apt-get install wireguard-tools)"; done
    for n in 1 2; do
        device=w$$v$1-$n
        netlab_start "gm$n" "gm$n" "$tree/usr/bin/wireguard-go" -f "$device"
        netlab_wait 10 test -S "/var/run/wireguard/$device.sock" || return
        netlab_in "gm$n" wg set "$device" listen-port 51820 private-key "$NETLAB_DIR/wg$n" \
            peer "$(wg pubkey < "$NETLAB_DIR/wg$((3 - n))")" endpoint "10.1.$((15 - n)).2:51820" allowed-ips 192.168.0.0/16
        netlab_in "gm$n" ip link set "$device" mtu 1440 up
        netlab_in "gm$n" ip route add "192.168.$((15 - n)).0/24" dev "$device"
    done
}

start_agents() {
    local n transform=aes256-sha256 agent=$QUORATE_BIN/gm-agent settings=${DATAPATH:-}
    [[ $variant != gcm* ]] || transform=aes256-gcm16
    [[ $variant != *-openssl ]] || settings+=' engine = "openssl";'
    [[ $variant != *-baseline ]] || agent=${baseline:?QUORATE_BASELINE is not set}
    netlab_psk > /dev/null
    netlab_ksd_conf 1 $transform
    netlab_start ksd1 ks1 "$QUORATE_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
    netlab_wait 20 netlab_api 1 /readyz || return
    for n in 1 2; do
        netlab_gm_conf $n 10.1.11.2
        sed -i "s|backend = \"user\";|& $settings|" "$NETLAB_DIR/gm$n.conf"
        netlab_start gm$n gm$n "$agent" -c "$NETLAB_DIR/gm$n.conf"
    done
    netlab_wait 20 netlab_registered 1 && netlab_wait 20 netlab_registered 2 || return
    echo "$variant: $("$agent" -c "$NETLAB_DIR/gm1.conf" show crypto eli json | jq -r '.engine // "OpenSSL"')"
}

start_variant() { # INDEX
    local host
    use "$1"
    [[ $variant == @(wireguard-go|@(cbc|gcm)?(-openssl|-baseline)) ]] || fail "unknown variant $variant"
    netlab_up 2 1
    use_wire_size_packets 1 && use_wire_size_packets 2 || return
    if [ "$variant" = wireguard-go ]; then start_wireguard "$1"; else start_agents; fi || return
    for host in h1 h2; do # The buffers must hold 50 ms of traffic.
        netlab_in $host sysctl -qw net.ipv4.tcp_no_metrics_save=1 net.ipv4.tcp_{r,w}mem='4096 131072 33554432'
    done
    netlab_wait 10 netlab_in h1 ping -c 1 -W 1 $target || return
    netlab_in h1 ping -c 1 -W 0.2 -M 'do' -s 1472 $target &> /dev/null || true # The host learns the path MTU.
}

cpu_ns() { cat "/proc/"{"$(< "$NETLAB_DIR/gm1.pid")","$(< "$NETLAB_DIR/gm2.pid")"}/task/*/schedstat | awk '{ n += $1 } END { printf "%.0f\n", n }'; }

measure() { # TEST ROUND SECONDS IPERF_OPTION...
    local cpu json
    rm -f "$NETLAB_DIR"/{iperf,ping}.log
    netlab_start iperf h2 iperf3 -s -1 --forceflush
    netlab_wait 5 grep -q listening "$NETLAB_DIR/iperf.log" || return
    cpu=$(cpu_ns)
    # With a shorter interval, ping would poll the clock and take CPU time from the variants that answer quickly.
    netlab_start ping h1 ping -n -i 0.05 -w "$3" $target
    json=$(netlab_in h1 timeout $(($3 + 30)) iperf3 -c $target -t "$3" -J "${@:4}") || return
    cpu=$(($(cpu_ns) - cpu))
    netlab_stop ping INT
    netlab_stop iperf
    # A unit is a delivered datagram, or 1,400 delivered bytes of TCP. Pings that are still under way at the end are not lost.
    jq -c --arg variant "$variant" --arg test "$1" --argjson round "$2" --argjson cpu $cpu \
        --argjson pings "[$(sed -nE 's/.*icmp_seq=([0-9]+) .*time=([0-9.]+).*/[\1,\2]/p' "$NETLAB_DIR/ping.log" | paste -sd,)]" '
        (.end.sum_received.bytes / (if $test == "small" then 100 else 1400 end)) as $units | ($pings | map(.[1]) | sort) as $rtt |
        {$variant, $test, $round, mbit_s: (.end.sum_received.bits_per_second / 1e6), kpps: ($units / .end.sum_received.seconds / 1e3),
         cpu_us: ($cpu / $units / 1e3), ping_ms: $rtt[$rtt | length / 2 | floor], ping_max_ms: $rtt[-1],
         ping_loss: (100 - 100 * ($pings | length) / ($pings | map(.[0]) | max // 1)), tcp_rtt_ms: ((.end.streams[0].sender.mean_rtt // 0) / 1e3)}' <<< "$json"
}

run_rounds() { # TEST
    local round i options=("$DURATION" -C cubic)
    case $1 in
    tcp) ;;
    small) options=("$DURATION" -u -b 0 -l 100 -w 4M) ;;
    paced) options+=(--fq-rate 300M) ;;
    wan) options=($((3 * DURATION)) -C cubic -P 4)
        # Only the acknowledgements are delayed, which takes little CPU time.
        for i in "${!variants[@]}"; do use "$i"; wan_delay wan gm2 50 || fail "cannot delay packets"; done ;;
    *) fail "unknown test $1" ;;
    esac
    for ((round = 0; round < rounds; round++)); do
        for i in $(shuf -e "${!variants[@]}"); do
            use "$i"
            measure "$1" $round "${options[@]}" >> "$work/results" || fail "$variant failed in the test $1"
        done
    done
}

for i in "${!variants[@]}"; do
    start_variant "$i" || { tail -n 5 "$NETLAB_DIR"/*.log >&2; fail "$variant carries no traffic"; }
done
[[ $TESTS != *'wan '* ]] || fail "wan must be the last test, because its delay stays"
for test in $TESTS; do run_rounds "$test"; done

jq -rs --arg peer "${variants[0]}" '
    def median: sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2;
    def short: . * 100 | round / 100;
    def ratios($peers; f): map(. as $row | (f // 1e9) / ($peers[$row.round] | f // 1e9)) | sort;
    def spread: "\(median | short) (\(.[length / 4 | floor] | short)-\(.[length * 3 / 4 | floor] | short))";
    ["test", "variant", "Mbit/s", "kpps", "CPU us", "ping ms", "max ms", "lost %", "TCP RTT ms", "rate ratio (quartiles)", "ping ratio"],
    (group_by(.test)[] | map(select(.variant == $peer)) as $peers | group_by(.variant)[] |
        [.[0].test, .[0].variant,
         (("mbit_s", "kpps", "cpu_us", "ping_ms", "ping_max_ms", "ping_loss", "tcp_rtt_ms") as $key | map(.[$key] // 1e9) | median | short),
         (ratios($peers; .kpps) | spread), (ratios($peers; .ping_ms) | median | short)]) | @tsv' "$work/results" | column -t -s $'\t'
