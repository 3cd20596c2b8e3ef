#!/usr/bin/env bash
# A member whose data path cannot do the policy is shown as quarantined, with the reason, on the key server; it does not
# register in a loop, and when the policy is changed it comes back.
set -u
E2E=qqt
. "$(dirname "$0")/../../lib/e2e.sh"

members() { netlab_ksctl 1 show crypto gdoi ks members 10.1.14.2; }
quarantine() { netlab_api 1 /v1/groups/G1/members/10.1.14.2 | jq -r ".quarantine$1"; }
is_quarantined() { different_value "$(quarantine .reason)" null; }
is_free() { [ "$(quarantine '')" = null ]; }
registrations() { netlab_api 1 /v1/groups/G1/members/10.1.14.2 | jq .registrations; }

netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1 aes256-gcm16 7200 86400 # sender ids of 16 bits
netlab_gm_conf 1 10.1.11.2
netlab_gm_conf 2 10.1.11.2
sed -i 's/backend = "user"/backend = "xfrm"/' "$NETLAB_DIR/gm2.conf"
e2e_start_ksd
check "the key server is ready" e2e_ready
netlab_start gm1 gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf"
netlab_start gm2 gm2 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf"
check "gm1 can do the policy" netlab_wait 30 netlab_registered 1
check "gm2 cannot, and the key server knows" netlab_wait 30 is_quarantined
check "the reason is the member's own" grep -q '^AES-GCM on xfrm needs' <<< "$(quarantine .reason)"
check "it is in the log" e2e_log_at_least ksd1 'KS_GM_QUARANTINED.*10.1.14.2.*AES-GCM' 1
check "show ... ks members says so" grep -q 'GM State          : Quarantined' <<< "$(members)"
check "and why" grep -q 'Quarantine reason : AES-GCM' <<< "$(members)"
check "the other one is registered" grep -q 'GM State          : Registered' <<< "$(netlab_ksctl 1 show crypto gdoi ks members 10.1.13.2)"
check "it does not come again at once" [ "$(registrations)" = 1 ]

sed -i 's/sid_bits = 16;/sid_bits = 8;/' "$NETLAB_DIR/ksd1.conf"
kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
changed() { [ "$(netlab_api 1 /v1/groups/G1 | jq .config.tek.sid_bits)" = 8 ] || [ "$(e2e_log_count ksd1 'GROUP_CHANGED.*version 2')" -ge 1 ]; }
check "the policy is changed" netlab_wait 20 changed
# By itself it comes in ten minutes. The keys with sender ids of 16 bits are told until others are in use, so an impatient operator may
# have to say it more than once.
again() { [ "$(registrations)" -ge 2 ] && is_free; }
comes() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf" clear crypto gdoi && NETLAB_PATIENCE=1 netlab_wait 5 again; }
check "gm2 registers, and is free" netlab_wait 90 comes
# Incomplete: this kernel has no ESP, see below.
check "nothing is left of it" grep -Eq 'GM State          : (Registered|Incomplete)$' <<< "$(members)"

# A kernel without ESP takes the keys all the same, and nothing goes through: neither side may call that well.
member() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf" "$@"; }
own() { member show crypto gdoi json | jq -r .member.datapath.state; }
told() { netlab_api 1 /v1/groups/G1/members/10.1.14.2 | jq -r .datapath.state; }
agree() { [ "$(own)" != unknown ] && same_value "$(own)" "$(told)"; }
check "both sides say the same of gm2's data path" netlab_wait 20 agree
echo "# it is: $(own)"
if [ "$(own)" = failed ]; then
    check "show ... ks members says so" grep -q 'GM State          : Incomplete' <<< "$(members)"
    check "and the key server's log" e2e_log_at_least ksd1 'KS_GM_DATAPATH_FAILED.*10.1.14.2' 1
    check "so does the member" grep -q 'Registration status *: Incomplete' <<< "$(member show crypto gdoi)"
    names_module() { netlab_in gm2 "$NETLAB_BIN/gm-agent" -t -c "$NETLAB_DIR/gm2.conf" | grep 'this router: .* modprobe -a xfrm_user esp4'; }
    check "gm-agent -t names the modules" names_module
    check "trace promises nothing" grep -q '^Verdict: unknown' <<< "$(member trace lan icmp 192.168.14.10 192.168.13.10)"
fi
e2e_end
