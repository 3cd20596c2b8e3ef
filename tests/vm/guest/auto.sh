# shellcheck shell=bash
# auto.sh - site 1 has backend "auto" and follows the policy; site 2 has "user", and site 3 insists on "xfrm".
. /suite/sites.sh
AUTO_MAY_SELECT_USER=1
export NETLAB_QUICK=1

netlab_up 3 1
netlab_psk > /dev/null
gcm_group
for i in 1 2 3; do netlab_gm_conf $i 10.1.11.2; done
use_backend user 2
use_backend xfrm 3
start_all 1 2 3
shows() { gm-agent -c "$NETLAB_DIR/gm$1.conf" show crypto gdoi | grep "$2"; }
sender_id() { gm-agent -c "$NETLAB_DIR/gm1.conf" show crypto gdoi gm identifier | grep 'CURRENT SIDs'; }
edit() {
    sed -i "$1" "$NETLAB_DIR/ksd1.conf"
    kill -HUP "$(< "$NETLAB_DIR/ksd1.pid")"
}
changes_to() { # BACKEND REASON
    check "site 1 uses $1" netlab_wait 70 shows 1 "works ($1)" # The previous TEK must end first.
    check "because $2" shows 1 "auto, .*$2"
    check "traffic passes" netlab_wait 30 pings 1 2
    check "with a new sender ID" [ "$(sender_id)" != "${before:-}" ]
    before=$(sender_id)
}

# asks SED_SCRIPT: ksctl asks before it applies the edited policy, because of sites 1 and 3.
asks() {
    netlab_in ks1 ksctl policy export | sed "$1" > "$NETLAB_DIR/edited.conf"
    KSCTL_INTERACTIVE=1 netlab_in ks1 ksctl policy apply "$NETLAB_DIR/edited.conf" <<< n 2>&1 | tr '\n' ' ' |
        grep '2 branches use the xfrm backend.*to the user backend. Apply it.*nothing was changed'
}

netlab_capture wire wan gm1
ping_start flow 1 2 10000 0.05
changes_to xfrm 'the kernel supports the policy'
netlab_namespace modem
netlab_link modem eth0 198.51.100.1/24 gm1 usb0 198.51.100.2/24
at gm1 'route add default via 198.51.100.1 metric 700'
check "an unlisted default route does not change the backend" not netlab_wait 6 log_at_least gm1 'user.*selected' 1
check "and traffic passes" pings 1 2
check "anti-replay with AES-GCM needs confirmation" netlab_wait 30 asks 's/ tek = /replay = { window_ms = 60000; }; &/'
check "so do 16-bit sender IDs" asks 's/sid_bits = 8/sid_bits = 16/'
edit 's/short_lifetimes/replay = { window_ms = 2000; }; &/'
changes_to user 'the group.s anti-replay uses the IV format'
check "no key is left in the kernel" [ -z "$(at gm1 'xfrm state'; at gm1 'xfrm policy')" ]
check "site 3 reports the policy as unsupported" netlab_wait 30 grep 'QUARANTINED.*10.1.15.2.*anti-replay' "$NETLAB_DIR/ksd1.log"
netlab_stop gm1 USR2
start_gm 1
changes_to user 'the group.s anti-replay uses the IV format'
check "the restart did not try the kernel" [ "$(log_count gm1 'xfrm.*selected')" = 1 ]
edit 's/window_ms = 2000/window_ms = 0/'
changes_to xfrm 'the kernel supports the policy'
netlab_stop wire
check "no payload was in cleartext" not has_word 'SECRET!!' "$NETLAB_DIR/wire.pcap"
suite_end
