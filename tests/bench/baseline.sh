#!/usr/bin/env bash
# Throughput of the user backend relative to another gm-agent, such as the last release, in alternating rounds.
#   tests/bench/baseline.sh OTHER_AGENT [ROUNDS, default 10] [TRANSFORM, default aes256-sha256]
# Prints the medians of one TCP stream and of 100-byte datagrams, and the median ratio within a round.
set -u
other=$(realpath "$1")
cd "$(dirname "$(readlink -f "$0")")/../.." || exit
: "${QUORATE_BIN:=$PWD/build/bench/bin}"
E2E=qbase
# shellcheck source=tests/lib/e2e.sh
. tests/lib/e2e.sh

received_mbit() { # IPERF_OPTION...
    : > "$NETLAB_DIR/iperf.log"
    netlab_start iperf h2 iperf3 -s -1 --forceflush
    netlab_wait 5 grep -q listening "$NETLAB_DIR/iperf.log"
    netlab_in h1 iperf3 -c 192.168.14.10 -t 2 -J "$@" | jq '.end.sum_received.bits_per_second / 1e6'
    netlab_stop iperf
}

measure() { # NAME AGENT
    local n
    for n in 1 2; do netlab_start "gm$n" "gm$n" "$2" -c "$NETLAB_DIR/gm$n.conf"; done
    for n in 1 2; do netlab_wait 30 netlab_registered "$n" || exit; done
    netlab_wait 10 netlab_in h1 ping -c 1 -W 1 192.168.14.10 || exit
    echo "{\"tcp\": $(received_mbit), \"udp-100\": $(received_mbit -u -b 0 -l 100 -w 4M)}" >> "$NETLAB_DIR/$1.json"
    for n in 1 2; do netlab_stop "gm$n"; done
}

netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1 "${3:-aes256-sha256}" 7200 86400
for n in 1 2; do netlab_gm_conf "$n" 10.1.11.2; done
e2e_start_ksd
e2e_ready || exit
for ((round = 0; round < ${2:-10}; round++)); do
    ((round % 2 == 0)) || measure other "$other"
    measure this "$NETLAB_BIN/gm-agent"
    ((round % 2 == 1)) || measure other "$other"
done
jq -rn --slurpfile this "$NETLAB_DIR/this.json" --slurpfile other "$NETLAB_DIR/other.json" '
    def median: sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2;
    def short: . * 1000 | round / 1000;
    ("tcp", "udp-100") as $what | [range($this | length) | $this[.][$what] / $other[.][$what]] as $ratios |
    "\($what): \($this | map(.[$what]) | median | round) Mbit/s against \($other | map(.[$what]) | median | round), " +
    "ratio \($ratios | median | short) (\($ratios | min | short) to \($ratios | max | short))"'
e2e_end > /dev/null
