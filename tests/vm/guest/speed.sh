# shellcheck shell=bash
# speed.sh - one TCP stream through the xfrm backend, relative to an ordinary tunnel and to QUORATE_BASELINE, for both address
# families, with and without GRO. It prints the medians of ROUNDS runs and asserts nothing about time. bench_lab.sh explains the cases.
# Not run by default: tests/vm/run.sh speed.sh
# Both sites share one emulated CPU at 500 million instructions per second, and runs differ by up to 6%. An AES round counts as one
# instruction, there are no SHA instructions, and cache misses and drivers cost nothing, so the rates do not predict real hardware.
. /suite/sites.sh
. /suite/bench_lab.sh
WITH_IPV6=1
rounds=${ROUNDS:-3}

rates_kbit() { # ADDRESS: prints the rate of each run, in ascending order.
    for ((turn = 0; turn < rounds; turn++)); do netlab_in h1 iperf3 -c "$1" -f k -t 1; done | awk '/receiver/ && $7 > 0 { print int($7) }' | sort -n
}
measure() {
    local version gro site rates to=([4]=192.168.14.10 [6]=fd00:2::10)
    echo "$setup/$subject"
    netlab_start iperf h2 iperf3 -s
    for version in 4 6; do
        require "the host learns the path MTU to ${to[version]}" netlab_wait 10 reach h1 -s 1452 "${to[version]}"
        for gro in on off; do
            for site in 1 2; do require "GRO is $gro at site $site" netlab_in gm$site gro $gro wan0 lan0; done
            mapfile -t rates < <(rates_kbit "${to[version]}")
            require "every run completes" [ ${#rates[@]} = "$rounds" ]
            report "IPv$version, GRO $gro" "${rates[rounds / 2]}" "kbit/s (${rates[0]} to ${rates[-1]})"
        done
    done
}

run_cases {cbc/firewall,gcm/plain}/1/{tunnel,baseline,agent}
awk '$1 == "driver" && $3 ~ /^(echainiv|seqiv)/ { print "cipher driver:", $3 }' /proc/crypto
suite_end
