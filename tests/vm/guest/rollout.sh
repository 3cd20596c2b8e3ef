# shellcheck shell=bash
# rollout.sh - AES-192 with HMAC-SHA-1 between the kernel and the user backend, through the three group modes.
# shellcheck source=/dev/null
. /suite/sites.sh

netlab_up 3 1 # Site 3 has no member.
netlab_psk > /dev/null
NETLAB_QUICK=1 ksd_conf aes192-sha1
sed -i 's|policy = (|legacy = true; mode = "receive-only"; &|' "$NETLAB_DIR/ksd1.conf"
netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
for i in 1 2; do
    netlab_gm_conf $i 10.1.11.2
    echo 'legacy = true;' >> "$NETLAB_DIR/gm$i.conf"
done
use_backend user 2
for i in 1 2; do start_gm $i; done
for i in 1 2; do check "site $i is registered" netlab_wait 60 netlab_registered $i; done

set_mode() {
    sed -i "s/mode = \"[a-z-]*\"/mode = \"$1\"/" "$NETLAB_DIR/ksd1.conf"
    kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
    netlab_wait 40 log_at_least gm1 "in $1 mode" 1 && netlab_wait 40 log_at_least gm2 "in $1 mode" 1
}
cleartext_enters() { [ "$(seen gm1 lan0 "src $(host 3)" pings 3 1 1)" -gt 0 ]; }
has_sha1() { netlab_in gm1 ip xfrm state | grep -q 'hmac(sha1).* 96$'; }

check "receive-only: a site without a member is reachable" netlab_wait 10 pings 1 3
check "passive mode arrives" set_mode passive
check "passive: traffic leaves as ESP" [ "$(seen wan gm1 "src $(host 1) and ip proto 50" try_ping)" -gt 0 ]
check "passive: cleartext is accepted" cleartext_enters
check "encrypt mode arrives" set_mode encrypt
check "the kernel uses HMAC-SHA-1-96" has_sha1
check "the two backends interoperate" pings 1 2
check "encrypt: cleartext is dropped" not cleartext_enters
suite_end
