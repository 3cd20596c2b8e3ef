#!/usr/bin/env bash
# In receive-only mode, sites probe each other with ESP, and no interface starts encryption while a WAN filters it.
# Site 1 is a hub, which relays the probes between sites 2 and 3. tests/vm/guest/rollout.sh covers the xfrm backend.
set -u
E2E=qrp
NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
# shellcheck source=tests/lib/live_wan.sh
. "$root/tests/lib/live_wan.sh"
conf=$NETLAB_DIR/ksd1.conf
lost='repair the path to branch 10\.1\.1[345]\.2 .ESP from 10\.1\.1[345]\.2 to its address 192\.168\.1[345]\.1 does not arrive'

filter() { netlab_in wan nft "flush ruleset; table inet t { chain f { type filter hook forward priority 0; meta l4proto 50 $* drop; }; }"; }
patch() { # QUERY
    netlab_in ks1 curl -sS --unix-socket "$NETLAB_DIR/ks1.data/ksd.sock" -H Content-Type:application/json -X PATCH \
        "http://localhost/v1/policy/groups/G1$1" -d '{"mode": "passive"}'
}
declines() { KSCTL_INTERACTIVE=1 ctl "$@" <<< n; }

netlab_up 3 1
for spoke in gm2 gm3; do netlab_in wan ip rule add iif $spoke lookup 9; done
netlab_in wan ip route add 192.168.0.0/16 via 10.1.13.2 table 9
netlab_psk > /dev/null
netlab_ksd_conf 1
sed -i 's|policy = (|mode = "receive-only"; &|' "$conf"
require "the WAN filters ESP" filter
e2e_start_ksd
require "the key server is ready" e2e_ready
for n in 1 2 3; do
    netlab_gm_conf $n 10.1.11.2
    echo 'report_interval_s = 16;' >> "$NETLAB_DIR/gm$n.conf" # This shortens the probes' interval to a second.
    netlab_start_gm $n
done
check "at first, the paths are not verified" waits_for passive 'wait for probes to reach branch .* not verified yet'
check "then status names a path that loses ESP" waits_for passive "$lost.* and 2 more"
check "the hosts still communicate" e2e_pings 2 3
check "ksctl path finds the loss" prints 'Broken: no probe.*hosts still send cleartext' ctl path 10.1.14.2 10.1.15.2

check "the API refuses the step" prints "confirmation-required.*group G1: first $lost" patch ''
check "a dry run reports the obstacle" prints "obstacles.*$lost" patch '?dry_run=true'
ctl policy export | sed 's/receive-only/passive/' > "$NETLAB_DIR/groups.conf"
check "a policy file is refused" prints "could lose traffic.*--yes.*$lost" ctl policy apply "$NETLAB_DIR/groups.conf"
check "a terminal asks" prints "Not ready to encrypt.*$lost.*not confirmed" declines policy apply "$NETLAB_DIR/groups.conf"
sed -i 's/"receive-only"/"passive"/' "$conf"
kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
check "so is ksd.conf after a signal" netlab_wait 10 e2e_log_at_least ksd1 "start encryption too early.*does not arrive.*reload --yes" 1
check "and after ksctl reload" prints "could lose traffic.*$lost" ctl reload
sed -i 's/"passive"/"receive-only"/' "$conf"
require "the file is restored" ctl reload
check "none of them changed the mode" prints 'mode = .receive-only' ctl policy show

netlab_in wan nft flush ruleset
check "without the filter, every site is verified" netlab_wait 30 prints '3 of 3.*run ksctl policy mode G1 passive' ctl status
check "ksctl path works through the hub" prints 'Encrypted packets arrive.*hosts still send cleartext' ctl path 10.1.14.2 10.1.15.2
netlab_capture wire wan gm3 icmp
check "the hosts communicate" e2e_pings 2 3
check "a check sends more probes" ctl path 10.1.14.2 10.1.15.2
netlab_stop wire
check "the hosts' packets are cleartext" [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'icmp[0] = 8 and dst 192.168.15.10')" -gt 0 ]
check "and no probe is" [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'icmp[0] = 8 and dst 192.168.15.1')" = 0 ]
check "the API now needs no confirmation" prints '"changed": ?true' patch ''

require "the group goes back" ctl policy mode receive-only --yes
require "site 3 stops receiving ESP" filter oifname gm3
check "its paths are shown as broken" netlab_wait 60 prints 'broken.*broken' ctl path list
check "which is no alarm" netlab_wait 30 prints "^Status: healthy.*next step: $lost" ctl status
check "--yes takes the step anyway" prints 'Not ready to encrypt.*does not arrive' ctl policy mode passive --yes
check "now the loss is an alarm" netlab_wait 30 prints '^Status: (failed|degraded).*Branch loses protected traffic' ctl status
e2e_end
