# shellcheck shell=bash
# speed.sh - one TCP stream with AES-GCM through the xfrm backend, relative to an ordinary tunnel, for both address
# families, with and without GRO. Prints the medians of ROUNDS runs and asserts nothing about time.
# With QUORATE_BASELINE, it compares with that agent instead, and also with AES-CBC.
# Not run by default: tests/vm/run.sh speed.sh
. /suite/lib.sh # Each measurement starts from a clean kernel, which an enrolled agent does not leave.
rounds=${ROUNDS:-3}
declare -A reference

modprobe -q aesni_intel
netlab_up 2 1
dual_stack 1 2
netlab_psk > /dev/null
netlab_start iperf h2 iperf3 -s

median_kbit() {
    for ((turn = 0; turn < rounds; turn++)); do netlab_in h1 iperf3 -c "$1" -f k -t 1; done |
        awk '/receiver/ { print $7 }' | sort -n | sed -n "$(((rounds + 1) / 2))p"
}
measure() { # NAME ADDRESS...
    local to gro rate permille
    for to in "${@:2}"; do
        check "$1 reaches $to" netlab_wait 10 reach h1 -s 1452 "$to" # the host learns the path MTU
        for gro in on off; do
            for i in 1 2; do netlab_in gm$i gro $gro wan0 lan0; done
            rate=$(median_kbit "$to")
            : "${reference[$to$gro]:=$rate}"
            permille=$(((2000 * rate / ${reference[$to$gro]} + 1) / 2))
            echo "$1, $to, GRO $gro: $((rate / 1000)) Mbit/s, $((permille / 10)).$((permille % 10)) % of the ${against:-tunnel}"
        done
    done
}
tunnel() { # SITE LOCAL REMOTE LOCAL_NETWORK REMOTE_NETWORK
    local esp='proto esp spi 0x100 reqid 1 mode tunnel' cipher
    cipher="aead rfc4106(gcm(aes)) 0x$(printf '%02x' {7..42}) 128"
    at "gm$1" "xfrm state add src $2 dst $3 $esp $cipher; xfrm policy add src $4 dst $5 dir out tmpl src $2 dst $3 $esp
               xfrm state add src $3 dst $2 $esp $cipher; xfrm policy add src $5 dst $4 dir fwd tmpl src $3 dst $2 $esp"
}
stop_all() {
    for name in gm1 gm2 ksd1; do netlab_stop $name; done
    rm -r "$NETLAB_DIR"/ks1.data/* "$NETLAB_DIR"/gm?.log
}
measure_group() {
    start_all 1 2
    measure "$@"
    stop_all
}
# The upper bound for this design: no guard and no inbound ACL check. The agents are killed, which also ends the backup.
measure_unguarded() {
    local site family
    for site in 1 2; do netlab_stop gm$site KILL; done
    measure 'no backup' "$@"
    for site in 1 2; do
        for family in ip ip6; do
            check "site $site has no $family checks" netlab_in gm$site nft \
                "delete table $family quorate_gdoi0_guard; flush chain $family quorate_gdoi0 decrypted"
        done
    done
    measure unguarded "$@"
}
both=(192.168.14.10 fd00:2::10)

if command -v gm-agent-baseline > /dev/null; then
    against=baseline
    modprobe -q sha256-ssse3
    start_gm() { netlab_start "gm$1" "gm$1" "$agent" -c "$NETLAB_DIR/gm$1.conf"; }
    for i in 1 2; do netlab_gm_conf $i 10.1.11.2 && use_xfrm $i; done
    for cipher in gcm cbc; do
        reference=()
        if [ $cipher = gcm ]; then gcm_group; else ksd_conf aes256-sha256; fi
        acl "$permit6"
        for agent in gm-agent-baseline gm-agent; do measure_group "$agent, $cipher" "${both[@]}"; done
    done
    suite_end
    exit
fi

for i in 1 2; do
    k=$((3 - i))
    tunnel $i 10.1.$((12 + i)).2 10.1.$((12 + k)).2 192.168.$((12 + i)).0/24 192.168.$((12 + k)).0/24
    tunnel $i 2001:db8:$i::2 2001:db8:$k::2 fd00:$i::/64 fd00:$k::/64
done
measure tunnel "${both[@]}"
gcm_group
acl "$permit6"
for i in 1 2; do
    at gm$i 'xfrm state flush; xfrm policy flush'
    netlab_gm_conf $i 10.1.11.2
    use_xfrm $i
done
# This comes first because the kernel keeps its slower lookup once a namespace has had a routing rule.
sed -i 's/backend = "xfrm";/& own_source = "routes";/' "$NETLAB_DIR"/gm?.conf
start_all 1 2
measure routes "${both[0]}"
measure_unguarded "${both[@]}"
stop_all
sed -i 's/ own_source = "routes";//' "$NETLAB_DIR"/gm?.conf
measure_group default "${both[@]}"
actions=(permit deny)
for i in {1..49}; do
    acl "{ action = \"${actions[i % 2]}\"; src = \"192.168.0.0/16\"; dst = \"172.16.$i.0/24\"; }," \
        "{ action = \"${actions[i % 2]}\"; src = \"fd00::/16\"; dst = \"fc00:$i::/48\"; }"
done
measure_group '100 entries' "${both[@]}"
suite_end
