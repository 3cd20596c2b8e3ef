#!/usr/bin/env bash
# How long the members of one key server take to be listed at another one, of another cluster, when each tenth datagram between the two is lost: time,
# octets and memory. Two ksd, and members that register for real. Prints a table; asserts nothing about time.
#   tests/bench/announce.sh [MEMBERS [RUNS]]
set -eu
cd "$(dirname "$(readlink -f "$0")")/../.."
members=${1:-10000} runs=${2:-5}
PATH=$(deploy/toolchain)
cmake --preset bench > /dev/null
ninja -C build/bench ksd registration_bench > /dev/null
INTEROP=qlist
QUORATE_BIN=$PWD/build/bench/bin
. tests/lib/interop.sh
bench=$(find "$PWD/build/bench" -name registration_bench -type f -perm -u+x | head -n 1)
d=$NETLAB_DIR

interop_net
netlab_namespace crowd
netlab_link server e1 10.9.0.1/24 crowd e0 10.9.0.2/24
netlab_in crowd ip route add local 10.8.0.0/15 dev lo # each member has an address of its own
netlab_in server ip route add 10.8.0.0/15 via 10.9.0.2
netlab_in crowd ip route add 10.7.0.1 via 10.9.0.1 src 10.9.0.2

other=10.7.0.2
INTEROP_GROUP="coop = { priority = 100; peers = ( { address = \"$other\"; } ); };"
interop_ksd aes256-sha256-ecp256 && netlab_stop ksd
sed -i 's|^psk = (|& { peer = "10.8.0.0/15"; secret_file = "'"$d"'/psk"; },|; s|lifetime_s = 1200; };|lifetime_s = 1200; rate_per_s = 100000; rate_burst = 100000; };|' "$d/ksd.conf"
sed "s|10\.7\.0\.1|10.7.0.9|g; s|10\.7\.0\.2|10.7.0.1|g; s|10\.7\.0\.9|10.7.0.2|g; s|$d/data|$d/there|; s|node\.key|there.key|; s|priority = 100|priority = 50|" \
    "$d/ksd.conf" > "$d/there.conf"
chmod 600 "$d/there.conf"
mkdir "$d/there"
# What is counted is sent by the other side before the loss.
for end in server client; do
    netlab_in "$end" iptables -t mangle -A PREROUTING -i e0 -p udp --dport 848 -j ACCEPT
    netlab_in "$end" iptables -A INPUT -i e0 -p udp --dport 848 -m statistic --mode random --probability 0.1 -j DROP
done
octets() { netlab_in client iptables -t mangle -nvxL PREROUTING | awk '/dpt:848/ { print $2 }'; }
memory() { awk '/^RssAnon/ { print $2 }' "/proc/$(cat "$d/$1.pid")/status"; }
now_ms() { date +%s%3N; }
get() { netlab_in client curl -fsS "http://127.0.0.1:8480/v1/$1"; }
speaks() { get cluster | json_test '.announced[0].status == "alive"' > /dev/null; }
first() { get groups/G1/elsewhere | json_test '.members | length > 0' > /dev/null; }
until_true() { while ! "$@" 2> /dev/null; do :; done; }
listed() { # all pages
    local cursor='' page count=0
    while :; do
        page=$(get "groups/G1/elsewhere$cursor")
        count=$((count + $(jq '.members | length' <<< "$page")))
        cursor=$(jq -r '.next // empty' <<< "$page")
        [ -n "$cursor" ] || break
        cursor="?cursor=$cursor"
    done
    echo "$count"
}

netlab_start ksd server "$NETLAB_BIN/ksd" -c "$d/ksd.conf"
netlab_wait 30 netlab_in server curl -fsS http://127.0.0.1:8480/readyz > /dev/null
netlab_in crowd "$bench" 10.7.0.1 848 500 10.8.0.1 "$members" interop-secret-long-enough aes256-sha256-ecp256 "$(cat "$d/ksd.pid")" pull 3333 > "$d/registered"
before=$(memory ksd)
{
    printf 'run\tlisted\tms since it was heard\toctets of IP\tkB of memory there\n'
    for ((run = 1; run <= runs; run++)); do
        netlab_start there client "$NETLAB_BIN/ksd" -c "$d/there.conf"
        netlab_wait 30 get ../readyz > /dev/null
        until_true speaks
        start=$(now_ms) sent=$(octets) small=$(memory there)
        until_true first
        end=$(now_ms) all=$(octets)
        printf '%d\t%d\t%d\t%d\t%d\n' "$run" "$(listed)" $((end - start)) $((all - sent)) $(($(memory there) - small))
        netlab_stop there
    done
} | column -t -s "$(printf '\t')"
echo "memory of the key server with the members: $before kB before, $(memory ksd) kB behind that"
netlab_down
rm -rf "$d"
