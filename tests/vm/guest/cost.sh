# shellcheck shell=bash
# cost.sh - the size of the xfrm backend's ruleset, and the instructions that it takes to forward one packet.
# tests/bench/acl.sh starts it. It asserts nothing about cost. bench_lab.sh explains the cases.
. /suite/sites.sh
. /suite/bench_lab.sh
readonly NS_PER_INSTRUCTION=2 # See -icount in tests/vm/qemu.sh.
readonly PACKETS=400          # One run of send_cost.

# Packets go to an Ethernet address that nobody has, so receiving them costs almost nothing.
sink() { at "$1" "neigh add $3 dev $2 lladdr 02:00:00:00:00:99"; } # NAMESPACE DEVICE ADDRESS
# shellcheck disable=SC2016 # The fields are for awk.
transmitted() { netlab_in "$1" awk -v device="$2:" '$1 == device { print $11 }' /proc/net/dev; }

measure_path() { # NAME SENDER ADDRESS LAST_ROUTER DEVICE
    local before ns
    before=$(transmitted "$4" "$5")
    ns=$(netlab_in "$2" send_cost "$3")
    require "$1: all packets were forwarded" [ $(($(transmitted "$4" "$5") - before)) -ge $PACKETS ]
    report "$1" $(((ns - sender_ns) / NS_PER_INSTRUCTION)) instructions
}
measure_paths() { # [REMARK]
    echo "$setup/$subject${1:+, $1}: $(nft_objects 1 rule) rules in $(nft_objects 1 chain) chains"
    measure_path 'unprotected out' h1 10.1.13.99 gm1 wan0
    measure_path 'unprotected in' wan 192.168.13.99 gm1 lan0
    measure_path 'between sites' h1 192.168.14.99 gm2 lan0
    measure_path 'to a routed LAN' h1 192.168.24.99 gm2 lan0
    measure_path 'through a hub' h1 192.168.25.99 gm2 wan0
}

# Removes the remaining safeguards one by one, to show what each costs. The guard's backup copy ends with its agent.
has_backup() { netlab_in "gm$1" nft list ruleset | grep 'flags owner'; }
measure_unguarded() {
    local site
    for site in 1 2; do
        netlab_stop gm$site KILL 2> /dev/null
        require "site $site has no backup" netlab_wait 5 not has_backup $site
    done
    measure_paths 'no backup'
    for site in 1 2; do
        require "site $site has no checks" netlab_in gm$site nft 'delete table ip quorate_gdoi0_guard; flush chain ip quorate_gdoi0 decrypted'
    done
    measure_paths unguarded
}

measure() {
    sink h1 eth0 192.168.13.99
    sink gm1 lan0 192.168.13.99
    sink gm1 wan0 10.1.13.99
    sink gm2 lan0 192.168.14.99
    sink gm2 wan0 10.1.14.99
    at gm2 'route add 192.168.24.0/24 via 192.168.14.99; route add 192.168.25.0/24 via 10.1.14.99'
    at wan 'route add 192.168.24.0/23 via 10.1.14.2'
    [ "$subject" = cleartext ] || require "the sites reach each other" netlab_wait 10 pings 1 2
    sender_ns=$(netlab_in h1 send_cost 192.168.13.99)
    measure_paths
    [ "$subject" != routes ] || measure_unguarded
}

run_cases {cbc/firewall,gcm/plain}/1/{cleartext,tunnel,baseline,agent} gcm/plain/1/routes gcm/plain/{10,256}/{baseline,agent}
suite_end
