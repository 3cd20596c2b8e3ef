# shellcheck shell=bash
# rollout.sh - AES-192 with HMAC-SHA-1 and anti-replay between the kernel and the user backend, through the three group modes.
# Site 1 is a hub between sites 2 and 4, so it relays their probes.
# shellcheck source=/dev/null
. /suite/sites.sh

netlab_up 4 1 # Site 3 has no member.
at wan 'rule add iif gm2 to 192.168.16.0/24 lookup 9; rule add iif gm4 to 192.168.14.0/24 lookup 9; route add default via 10.1.13.2 table 9'
netlab_in wan nft 'table inet filter { chain esp_in { type filter hook forward priority 0; meta l4proto 50 drop; }; }'
netlab_psk > /dev/null
NETLAB_QUICK=1 ksd_conf aes192-sha1
sed -i 's|policy = (|legacy = true; replay = { window_ms = 30000; }; mode = "receive-only"; &|; /members = /d' "$NETLAB_DIR/ksd1.conf"
netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
for i in 1 2 4; do
    netlab_gm_conf $i 10.1.11.2
    echo 'legacy = true; report_interval_s = 32;' >> "$NETLAB_DIR/gm$i.conf"
done
use_backend user 2
for i in 1 2 4; do start_gm $i; done
for i in 1 2 4; do check "site $i is registered" netlab_wait 60 netlab_registered $i; done

set_mode() {
    sed -i "s/mode = \"[a-z-]*\"/mode = \"$1\"/" "$NETLAB_DIR/ksd1.conf"
    kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
    netlab_wait 40 log_at_least gm1 "in $1 mode" 1 && netlab_wait 40 log_at_least gm2 "in $1 mode" 1
}
finds_loss() { netlab_ksctl 1 policy mode passive 2>&1 | grep 'does not arrive.* and 2 more'; }
cleartext_enters() { [ "$(seen gm1 lan0 "src $(host 3)" pings 3 1 1)" -gt 0 ]; }
has_sha1() { netlab_in gm1 ip xfrm state | grep -q 'hmac(sha1).* 96$'; }

check "receive-only: a site without a member is reachable" netlab_wait 10 pings 1 3
check "while the WAN filters ESP, the step is refused" netlab_wait 60 finds_loss
netlab_in wan nft delete table inet filter
check "without the filter, it is allowed" netlab_wait 60 netlab_ksctl 1 policy mode passive --dry-run
check "receive-only: hosts send cleartext" [ "$(seen wan gm1 "src $(host 1) and icmp" try_ping)" -gt 0 ]
check "receive-only: probes cross the hub" netlab_ksctl 1 path "$(host 2)" "$(host 4)"
check "and never in cleartext" [ "$(seen wan gm1 'icmp[0] = 8' netlab_ksctl 1 path "$(host 2)" "$(host 4)")" = 0 ]
check "passive mode arrives" set_mode passive
check "passive: traffic leaves as ESP" [ "$(seen wan gm1 "src $(host 1) and ip proto 50" try_ping)" -gt 0 ]
check "passive: cleartext is accepted" cleartext_enters
check "encrypt mode arrives" set_mode encrypt
check "the kernel uses HMAC-SHA-1-96" has_sha1
check "the two backends interoperate" pings 1 2
check "encrypt: cleartext is dropped" not cleartext_enters
suite_end
