# shellcheck shell=bash
# cores.sh - two CPUs send through one SA at the same time. Each packet must keep its own addresses and get its own sequence number,
# from which AES-GCM derives the nonce. tests/vm/run.sh gives this machine two CPUs, so its clock is the host's.
. /suite/sites.sh
readonly PACKETS=400 # One run of send_cost.
destinations=(192.168.14.{100..131})
total=$((PACKETS * ${#destinations[@]}))

packets() { netlab_in "$1" nft list counter ip observer "$2" | awk '$1 == "packets" { print $2 }'; } # NAMESPACE COUNTER
counted() { # NAMESPACE COUNTER OPERATOR NUMBER
    local count
    count=$(packets "$1" "$2")
    echo "$count packets"
    test "$count" "$3" "$4"
}
each_got_its_packets() { [ "$(netlab_in "$1" nft list set ip observer destinations | grep -o "packets $PACKETS " | wc -l)" = ${#destinations[@]} ]; }
send_from() { # CPU: sends to every second destination.
    local i
    for ((i = $1; i < ${#destinations[@]}; i += 2)); do netlab_in h1 taskset $((1 << $1)) send_cost "${destinations[i]}" || return; done
}
send_in_parallel() {
    send_from 0 &
    send_from 1 && wait $!
}

check "the machine has two CPUs" [ "$(nproc)" = 2 ]
modprobe -q aesni_intel
netlab_up 2 1
netlab_psk > /dev/null
gcm_group
for i in 1 2; do netlab_gm_conf $i 10.1.11.2; done
# The agent saves the addresses of marked and unmarked packets in different ways. Each CPU sends both kinds.
check "site 1 marks half of the packets" netlab_in gm1 nft 'table ip marks {
    chain prerouting { type filter hook prerouting priority 0; iifname lan0 ip daddr & 0.0.0.2 == 0.0.0.2 meta mark set 5; }
}'
start_all 1 2
check "the sites reach each other" netlab_wait 60 pings 1 2
at gm2 "$(printf 'neigh add %s dev lan0 lladdr 02:00:00:00:00:99\n' "${destinations[@]}")"
check "site 2 steers received packets to both CPUs" ip netns exec q-gm2 sh -c 'echo 3 > /sys/class/net/wan0/queues/rx-0/rps_cpus'
sysctl -qw net.core.netdev_max_backlog=$total # A busy host may pause one CPU while the other fills its queue.

check "the WAN counts packets" netlab_in wan nft 'table ip observer {
    counter cleartext {}; counter cpu0 {}; counter cpu1 {}
    set numbers { typeof esp sequence; size 65535; flags dynamic; }
    set destinations { type ipv4_addr; flags dynamic; }
    chain from_host {
        ip protocol != 50 counter name cleartext return
        add @numbers { esp sequence counter }
        add @destinations { ip daddr counter }
        meta cpu 0 counter name cpu0
        meta cpu 1 counter name cpu1
    }
    chain prerouting { type filter hook prerouting priority 0; ip saddr 192.168.13.10 jump from_host; }
}'
check "site 2 counts packets" netlab_in gm2 nft 'table ip observer {
    counter cpu0 {}; counter cpu1 {}
    set destinations { type ipv4_addr; flags dynamic; }
    chain to_host {
        add @destinations { ip daddr counter }
        meta cpu 0 counter name cpu0
        meta cpu 1 counter name cpu1
    }
    chain postrouting { type filter hook postrouting priority 0; oifname lan0 udp dport 9 jump to_host; }
}'

check "the host sends $total packets from both CPUs" send_in_parallel
check "site 2 delivers $PACKETS to each destination" netlab_wait 30 each_got_its_packets gm2
check "each outer destination appears on $PACKETS ESP packets" each_got_its_packets wan
check "no packet crosses in cleartext" counted wan cleartext = 0
check "no sequence number repeats" [ "$(netlab_in wan nft list set ip observer numbers | grep -o 'packets 1 ' | wc -l)" = $total ]
for cpu in 0 1; do
    check "CPU $cpu encrypts half of the packets" counted wan cpu$cpu = $((total / 2))
    check "CPU $cpu decrypts some" counted gm2 cpu$cpu -gt 0
done
suite_end
