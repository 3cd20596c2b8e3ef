# shellcheck shell=bash
# engines.sh - each engine of the user backend exchanges traffic with the kernel's IPsec. Site 1 uses xfrm, site 2
# intel-ipsec-mb and site 3 OpenSSL.
. /suite/sites.sh

transforms=(aes256-sha256 aes256-gcm16)
[ "$QUORATE_LONG" != 1 ] || transforms+=(aes128-sha256 aes192-sha384 aes256-sha512 aes128-gcm16)
BURST=40

uses_engine() { gm-agent -c "$NETLAB_DIR/gm$1.conf" show crypto eli | grep "Engine  *: $2"; }
sent_packets() { [ "$(netlab_in "$1" cat "/sys/class/net/$2/statistics/tx_packets")" -ge "$3" ]; }
# The agent is paused while the requests arrive, so it decrypts them as one batch, and then encrypts the replies as one.
burst_is_answered() { # SITE PAYLOAD_BYTES
    local before
    before=$(netlab_in wan cat "/sys/class/net/gm$1/statistics/tx_packets")
    rm -f "$NETLAB_DIR/burst.log"
    held "$1"
    netlab_start burst h1 ping -q -c $BURST -l $BURST -s "$2" -w 20 "$(host "$1")"
    netlab_wait 10 sent_packets wan "gm$1" $((before + BURST))
    let_go "$1"
    netlab_wait 25 ping_ended burst && ping_lost_none burst
}

netlab_up 3 1
netlab_psk > /dev/null
for i in 1 2 3; do netlab_gm_conf $i 10.1.11.2; done
use_backend user 2 3
sed -i 's/backend = "user";/& engine = "openssl";/' "$NETLAB_DIR/gm3.conf"
for transform in "${transforms[@]}"; do
    ksd_conf "$transform"
    sed -i 's/sid_bits = 16/sid_bits = 8/' "$NETLAB_DIR/ksd1.conf"
    start_all 1 2 3
    check "site 1 uses the kernel" uses_engine 1 kernel
    check "site 2 uses intel-ipsec-mb" uses_engine 2 intel-ipsec-mb
    check "site 3 uses OpenSSL" uses_engine 3 OpenSSL
    for site in 2 3; do
        check "$transform: single packets pass between xfrm and site $site" pings 1 $site
        for size in 57 1300; do check "$transform: so do batches with $size bytes of payload" burst_is_answered $site $size; done
    done
    check "the queues take no huge pages" grep 'AnonHugePages: *0 kB' "/proc/$(cat "$NETLAB_DIR/gm3.pid")/smaps_rollup"
    for name in gm1 gm2 gm3; do netlab_stop $name OPEN; done
    netlab_stop ksd1
    rm -rf "$NETLAB_DIR"/gm?.log "$NETLAB_DIR/ks1.data"
done
suite_end
