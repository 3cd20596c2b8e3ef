#!/usr/bin/env bash
# A group turns anti-replay on, changes its format and turns it off without loss, and the preview warns of each format's limits.
# Site 1 uses GDOI and site 2 G-IKEv2. Site 3 insists on xfrm for a while.
set -u
E2E=qtf
. "$(dirname "$0")/../../lib/e2e.sh"

uses() { # FORMAT: sites 1 and 2 send in it
    local n
    for n in 1 2; do
        "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$n.conf" show crypto ipsec sa json |
            json_test ".teks[] | select(.sends) | .replay.format == \"$1\"" || return 1
    done
}
change() { netlab_in ks1 curl -fsS -X PATCH -H 'Content-Type: application/json' -d "$1" "http://127.0.0.1:8480/v1/policy/groups/G1${2:-}"; }
previews() { change "$1" '?dry_run=true' | json_test "$2"; } # JSON CONDITION
site3_reports_xfrm() { netlab_api 1 /v1/groups/G1/members/10.1.15.2 | grep -q '"backend": *"xfrm"'; }
short='{"replay": {"window_ms": 1000}}'

netlab_up 3 1
netlab_psk > /dev/null
netlab_ksd_conf 1 aes256-sha256 7200 86400
sed -i 's/short_lifetimes/protocol = "both"; &/' "$NETLAB_DIR/ksd1.conf"
for n in 1 2 3; do netlab_gm_conf $n 10.1.11.2; done
echo 'protocol = "gikev2";' >> "$NETLAB_DIR/gm2.conf"
use_backend xfrm 3
e2e_start_ksd
require "the key server is ready" e2e_ready
for n in 1 2; do netlab_start_gm $n; done
for n in 1 2; do require "site $n is registered" netlab_wait 30 netlab_registered $n; done

netlab_start flow h1 ping -n -i 0.1 192.168.14.10
check "anti-replay is turned on" change '{"replay": {"window_ms": 4000}}'
check "the group uses the sequence format" netlab_wait 30 uses sequence
check "the preview warns of a long lifetime" previews '{"tek": {"lifetime_s": 80000}}' 'any(.findings[]; test("more than 46[0-9]* packets per second"))'
check "and that a short window needs the user backend" previews "$short" 'any(.findings[]; test("needs the user backend.*below 2000"))'
netlab_start_gm 3
check "a member reports the xfrm backend" netlab_wait 30 site3_reports_xfrm
check "the preview of a short window lists it" previews "$short" '.rekeys[0].unable | map(.member) == ["10.1.15.2"]'
netlab_stop gm3
check "the window is shortened" change "$short"
check "the group uses the IV format" netlab_wait 30 uses iv
check "anti-replay is turned off" change '{"replay": null}'
check "the group sends without a time" netlab_wait 30 uses off
netlab_stop flow INT
check "sites 1 and 2 have lost no packet" e2e_each_answered flow 20
e2e_end
