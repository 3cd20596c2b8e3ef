#!/usr/bin/env bash
# A group with anti-replay keeps the IV format while it has a 0.4.0 agent, and changes the format without loss
# when that agent is upgraded or returns. Site 1 uses GDOI, site 2 G-IKEv2, site 3 runs either release,
# and site 4 insists on xfrm for a while.
set -u
E2E=qtu
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
old=$("$root/tests/lib/released.sh" 99b79a41) || { echo "NOT OK - cannot build release 0.4.0"; exit 1; }

agent() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" "${@:2}"; }
uses() { # FORMAT: sites 1 and 2 send in it
    local n
    for n in 1 2; do
        agent $n show crypto ipsec sa json | json_test ".teks[] | select(.sends) | .replay.format == \"$1\"" || return 1
    done
}
reaches() { netlab_in "h$1" ping -q -c 3 -i 0.1 -W 2 "192.168.$((12 + $2)).10" | grep -q ' 0% packet loss'; }
run_site3() { # DIRECTORY
    netlab_stop gm3
    netlab_start gm3 gm3 "$1/gm-agent" -c "$NETLAB_DIR/gm3.conf"
}
change() { netlab_in ks1 curl -fsS -X PATCH -H 'Content-Type: application/json' -d "$2" "http://127.0.0.1:8480/v1/policy/groups/G1$1"; }
finds() { change '?dry_run=true' "$1" | jq -r '.findings[]' | grep "$2"; }

netlab_up 4 1
netlab_psk > /dev/null
netlab_ksd_conf 1 aes256-sha256 7200 86400
sed -i 's/short_lifetimes/protocol = "both"; &/; s|members = \[|& "10.1.16.0/24",|' "$NETLAB_DIR/ksd1.conf"
for n in 1 2 3 4; do ENROLLED_BY=$old netlab_gm_conf $n 10.1.11.2; done
echo 'protocol = "gikev2";' >> "$NETLAB_DIR/gm2.conf"
e2e_start_ksd
check "the key server is ready" e2e_ready
netlab_start_gm 1
netlab_start_gm 2
run_site3 "$old"
for n in 1 2 3; do require "site $n is registered" netlab_wait 30 netlab_registered $n; done
check "the key server shows that anti-replay is off" grep 'Replay method *: Disabled' <(netlab_ksctl 1 show crypto gdoi)
check "so does a member" grep 'Anti-Replay : Disabled' <(agent 1 show crypto gdoi)
on='{"replay": {"window_ms": 4000}}'
check "the preview names the older agents" finds "$on" 'needs the user backend.*agents are older than 0.5.0'

netlab_start flow h1 ping -n -i 0.1 192.168.14.10
check "anti-replay is turned on" change '' "$on"
check "the group uses the IV format" netlab_wait 30 uses iv
check "the older agent is understood" netlab_wait 10 reaches 3 1

run_site3 "$NETLAB_BIN"
check "after its upgrade, the group uses the sequence format" netlab_wait 30 uses sequence
check "the upgraded agent is understood" netlab_wait 10 reaches 3 2
check "the preview warns of a long lifetime" finds '{"tek": {"lifetime_s": 80000}}' 'more than 46[0-9]* packets per second'

site4_reports() { netlab_api 1 /v1/groups/G1/members/10.1.16.2 | grep -q "\"backend\": *\"$1\""; }
run_site4() { # BACKEND
    netlab_stop gm4
    sed -i -E "s/backend = \"[a-z]+\"/backend = \"$1\"/" "$NETLAB_DIR/gm4.conf"
    netlab_start_gm 4
    netlab_wait 30 site4_reports "$1"
}
check "a member reports the xfrm backend" run_site4 xfrm
check "the preview of a short window lists it" json_test '.rekeys[0].unable | map(.member) == ["10.1.16.2"]' \
    < <(change '?dry_run=true' '{"replay": {"window_ms": 1000}}')
run_site3 "$old"
is_refused() { netlab_api 1 /v1/health | grep -q agent-too-old; }
check "an older agent is now refused, and health says why" netlab_wait 30 is_refused
check "the group keeps its format" uses sequence

check "that member changes to the user backend" run_site4 user
run_site3 "$old"
check "after a downgrade, the group returns to the IV format" netlab_wait 30 uses iv
check "the older agent is understood again" netlab_wait 10 reaches 3 2

check "anti-replay is turned off" change '' '{"replay": null}'
check "the group sends without a time" netlab_wait 30 uses off
check "the older agent follows" netlab_wait 10 reaches 3 1
netlab_stop flow INT
check "sites 1 and 2 have lost no packet" e2e_each_answered flow 50
e2e_end
