#!/usr/bin/env bash
# "gm-agent status" and the key server agree on faults that leave the keys intact: an ACL for the wrong networks, a firewall that blocks
# protected traffic, a state file that cannot be written, and a cluster that members refuse after a failover drill.
set -u
E2E=qas
NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
cd "$NETLAB_DIR" || exit 1
umask 077

agent() { netlab_in "gm$1" "$NETLAB_BIN/gm-agent" -c "$PWD/gm$1.conf" "${@:2}"; }
agent_is() { # MEMBER EXIT_STATUS CAUSE
    agent "$1" status --json > status.json
    [ $? = "$2" ] && json_test --arg cause "$3" '(.cause // "none") == $cause' < status.json
}
server_has() { # MEMBER CAUSE
    netlab_api 1 "/v1/branches/10.1.$((12 + $1)).2" | tee branch.json | json_test --arg cause "$2" '(.health.cause // .health.state) == $cause'
}
both_say() { # MEMBER EXIT_STATUS AGENT_CAUSE SERVER_CAUSE
    netlab_wait 30 agent_is "$1" "$2" "$3" && netlab_wait 30 server_has "$1" "$4" && return
    cat status.json branch.json
    return 1
}
is_healthy() { both_say "$1" 0 none healthy; }
lists() { agent 1 status | grep -E "$1"; }
move_lan() { netlab_in gm3 sh -c "ip address flush dev lan0 scope global; ip address add $1 dev lan0"; }
start_ksd() { netlab_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$PWD/ksd$1.conf"; }

netlab_up 3 2
netlab_psk > /dev/null
openssl rand -hex 32 > backup.key
netlab_ksd_conf 1
sed -i 's/identity = 3333;/& protocol = "both";/' ksd1.conf
echo 'cluster = { listen = "10.1.11.2"; };' >> ksd1.conf
netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$PWD/ksd1.conf" --init
require "the key server is ready" netlab_wait 30 netlab_api 1 /readyz
for n in 1 2 3; do
    netlab_gm_conf $n 10.1.11.2 10.1.12.2
    echo "report_interval_s = 5; request_timeout_s = 2; retry_max_s = 2; state_file = \"$PWD/state$n/file\";" >> gm$n.conf
done
without_path_probes 1
echo 'protocol = "gikev2";' >> gm2.conf
check "without an agent, the exit status is 3" [ "$(agent 1 status 2> /dev/null; echo $?)" = 3 ]
mkdir state2 state3
move_lan 10.20.15.1/24
netlab_in gm3 ip address add 192.168.115.1/32 dev lo
netlab_namespace guest
netlab_link gm3 lan1 172.20.0.1/24 guest eth0 172.20.0.10/24
sed -i 's/"lan0"/&, "lan1"/' gm3.conf
netlab_in gm2 nft 'add table inet fw; add chain inet fw transit { type filter hook forward priority 0; policy drop; }'
netlab_in gm1 ip route add 10.30.0.0/16 via 192.168.13.10
for n in 1 2 3; do netlab_start_gm $n; done
netlab_start ping h1 ping -q -i 0.2 192.168.99.10

check "an ACL that covers a loopback address but no LAN fails" both_say 3 2 unprotected unprotected
check "gm-agent -t names the LAN" grep -x 'Not encrypted: 10.20.15.0/24, 172.20.0.0/24' <(agent 3 -t)
printf 'route add %s via 10.20.15.2\n' 10.3{1,2}.{1..150}.0/24 | netlab_in gm3 ip -batch -
has_many_routes() { agent 3 status | grep -q 'Not encrypted:.* and 2[0-9][0-9] more' && agent_is 3 2 unprotected; }
check "also with 300 routes" netlab_wait 30 has_many_routes
netlab_in gm3 ip route add 192.168.15.0/24 via 10.20.15.2
check "a state file that cannot be written degrades" both_say 1 1 state-file traffic
mkdir state1
check "a firewall that drops protected traffic fails" both_say 2 2 router-blocks traffic-blocked
netlab_in gm2 nft delete table inet fw
check "a protected network behind the LAN is enough" is_healthy 3
check "the repaired firewall is noticed" is_healthy 2
check "without path probes, a site that only pings a dead host is unknown" both_say 1 3 no-replies no-replies
netlab_stop ping
netlab_in gm2 ip address flush dev lan0 scope global
netlab_in h3 ip link set eth0 down
check "a LAN that loses its address fails" both_say 2 2 lan-no-network traffic-blocked
check "so does the protected LAN without carrier, although another is up" both_say 3 2 lan-down traffic-blocked
netlab_in gm2 ip address add 192.168.14.1/16 dev lan0
check "an ACL that covers only traffic within the LAN fails" netlab_wait 30 agent_is 2 2 unprotected
netlab_in gm2 ip route add 192.168.13.0/24 via 10.1.14.1
check "unless another site has a part of the prefix" netlab_wait 30 agent_is 2 0 none
netlab_in h3 ip link set eth0 up
check "an unprotected second network is no fault" is_healthy 1
check "the protected network is listed" lists '^Encrypted: +192.168.13.0/24'
check "and so is the other" lists '^Not encrypted: +10.30.0.0/16'

require "a backup is taken" netlab_ksctl 1 cluster backup "$PWD/backup"
netlab_stop ksd1
netlab_ksd_conf 2
echo 'cluster = { listen = "10.1.12.2"; };' >> ksd2.conf
require "it is restored at the standby address" netlab_in ks2 "$NETLAB_BIN/ksd" -c "$PWD/ksd2.conf" --restore "$PWD/backup"
start_ksd 2
for n in 1 2 3; do require "gm$n moves to the copy" netlab_wait 60 grep -q GM_SUCCESSOR gm$n.log; done
require "gm1 has stored that" netlab_wait 10 agent_is 1 0 none
netlab_stop ksd2
start_ksd 1
netlab_stop gm1
netlab_start_gm 1
check "a restarted member refuses production, and says so" both_say 1 2 cluster-replaced cluster-replaced
check "so does a G-IKEv2 member" both_say 2 2 cluster-replaced cluster-replaced
check "and a member that still has the copy's keys" both_say 3 2 cluster-replaced cluster-replaced
check "production keeps serving" netlab_api 1 /readyz
netlab_stop ksd1
require "the remedy is applied" netlab_in ks1 "$NETLAB_BIN/ksd" -c "$PWD/ksd1.conf" --recover --yes
start_ksd 1
for n in 1 2 3; do check "gm$n returns, and no alarm remains" is_healthy $n; done
e2e_end
