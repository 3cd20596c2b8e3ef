#!/usr/bin/env bash
# A network that comes up after the key server, as at a boot: it waits for its addresses, says so in the log, to probes and to the
# service manager, and serves once they are there. Nobody starts it again.
set -u
E2E=qla
. "$(dirname "$0")/../../lib/e2e.sh"

address() { ip -n "$(netlab_ns "ks$1")" addr "$2" "$3/24" dev wan0; } # SERVER add|del ADDRESS
route() { ip -n "$(netlab_ns "ks$1")" route replace default via "$(netlab_ks_net "$1").1"; }
reason() { netlab_in "ks$1" curl -sS http://127.0.0.1:8480/readyz | jq -r .reason; }
waits() { reason "$1" | grep -q "waiting for address $2"; }
lives() { kill -0 "$(cat "$NETLAB_DIR/ksd$1.pid")"; }
refused() { local pattern=$1; shift; ! netlab_ksctl "$@" > "$NETLAB_DIR/refused" 2>&1 && grep -Eq "$pattern" "$NETLAB_DIR/refused"; }

netlab_up 1 2
netlab_psk > /dev/null

# One key server alone.
netlab_ksd_conf 1
netlab_gm_conf 1 10.1.11.2
address 1 del 10.1.11.2
e2e_notify_socket
NOTIFY_SOCKET=$NETLAB_DIR/notify.sock e2e_start_ksd
check "it waits and says for what" netlab_wait 10 waits 1 10.1.11.2
check "in its log, once" [ "$(e2e_log_count ksd1 'ADDRESS_AWAITED: Waiting for address 10.1.11.2')" = 1 ]
check "no line is an error" bash -c "! grep -E '%[A-Z]+-[0-3]-' $NETLAB_DIR/ksd1.log"
check "the service manager takes it for started" netlab_wait 5 grep -q READY=1 "$NETLAB_DIR/notify.out"
check "and is told why nothing is served" grep -q 'STATUS=waiting for address' "$NETLAB_DIR/notify.out"
check "it has not ended" lives 1
address 1 add 10.1.11.2
route 1
check "the address comes: it serves" netlab_wait 15 netlab_api 1 /readyz
check "and says so" e2e_log_at_least ksd1 ADDRESS_THERE 1
capabilities() { grep -q 'CapEff:[[:space:]]*0000000000000000' "/proc/$(cat "$NETLAB_DIR/ksd1.pid")/status"; }
check "it has given up its capabilities" capabilities
netlab_start_gm 1
check "a member registers" netlab_wait 30 netlab_registered 1
netlab_stop gm1
netlab_stop ksd1
rm -rf "$NETLAB_DIR"/ks1.*

# A cluster, in which the address for members is another one than that for key servers.
netlab_ksd_cluster_conf 1
sed -i 's/listen = "10.1.11.2"; *$/listen = "10.1.11.3";/' "$NETLAB_DIR/ksd1.conf"
address 1 del 10.1.11.2
e2e_start_ksd
check "a founder waits" netlab_wait 10 waits 1 10.1.11.2
check "nobody founds a cluster meanwhile" refused '10.1.11.2' 1 cluster init
address 1 add 10.1.11.2
route 1
check "the address for key servers comes: the cluster is founded" netlab_wait 15 netlab_ksctl 1 cluster init
shows_itself() { netlab_ksctl 1 cluster status | grep -q '^Cluster '; }
check "and can be looked at" shows_itself
check "it waits for the address for members" netlab_wait 10 waits 1 10.1.11.3
address 1 add 10.1.11.3
check "which comes: it serves" netlab_wait 15 netlab_api 1 /readyz
e2e_end
