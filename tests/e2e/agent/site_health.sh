#!/usr/bin/env bash
# Compares the key server's verdict with real pings at sites that differ from the plain lab: two routers with asymmetric routing, a stateful
# firewall, an agent that is stopped, and a group in passive mode on a WAN that drops ESP.
set -u
E2E=qsh
NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
cd "$NETLAB_DIR" || exit 1

agent() { netlab_in "gm$1" "$NETLAB_BIN/gm-agent" -c "$PWD/gm$1.conf" "${@:2}"; }
has_verdict() { # MEMBER CAUSE
    netlab_api 1 "/v1/branches/10.1.$((12 + $1)).2" | tee branch.json | json_test --arg cause "$2" '(.health.cause // .health.state) == $cause'
}
becomes() { netlab_wait "${3:-30}" has_verdict "$@" || { cat branch.json && false; }; } # MEMBER CAUSE [SECONDS]
raises_no_alarm() { netlab_api 1 "/v1/branches/10.1.$((12 + $1)).2" | json_test '.health.state | . == "healthy" or . == "unknown"'; }
reaches() { netlab_in "h$1" ping -n -q -c 2 -i 0.2 -W 1 "192.168.$((12 + $2)).10" > /dev/null; }
is_cut_off() { ! reaches "$@"; }
probe_is_answered() { agent 1 show crypto gdoi gm path --json | json_test '.paths[0].verdict == "clear"'; }
notes_firewall() { agent 4 status --json | json_test 'any(.conditions[]; .reason | test("firewall drops protected traffic"))'; }

netlab_up 4 1
netlab_psk > /dev/null
NETLAB_GROUP='protocol = "both";'
require "the key server is ready" netlab_cluster 1
require "a fourth branch is added" netlab_ksctl 1 branch add 10.1.16.2 --group G1 --credential psk
for n in 1 2 3 4; do
    netlab_gm_conf $n 10.1.11.2
    echo 'report_interval_s = 5;' >> gm$n.conf
done
echo 'protocol = "gikev2";' >> gm2.conf

# Site 1 sends through gm1, and the WAN returns its traffic through gm3. The first LAN of gm1 is a guest network outside the ACL.
netlab_in h3 ip link set eth0 netns "$NETLAB-h1" name eth1
netlab_in h1 sh -ec 'ip link add br0 up type bridge; ip address flush eth0; ip link set eth0 master br0; ip link set eth1 master br0 up
    ip address add 192.168.13.10/24 dev br0; ip route add default via 192.168.13.254'
netlab_in gm3 sh -ec 'ip address flush lan0; ip address add 192.168.13.2/24 dev lan0'
netlab_in wan ip route replace 192.168.13.0/24 via 10.1.15.2
netlab_namespace guest
netlab_link gm1 lan1 172.20.0.1/24 guest eth0 172.20.0.10/24
sed -i 's/"lan0"/"lan1", &/; s/^datapath = {/& probe = [ "192.168.14.10" ];/' gm1.conf
netlab_in gm4 nft 'add table inet fw; add chain inet fw transit { type filter hook forward priority 0; policy drop; }
    add rule inet fw transit ct state established,related accept; add rule inet fw transit iifname lan0 accept'
netlab_start_gm 1
require "gm1 registers" netlab_wait 30 netlab_registered 1
has_probed() { agent 1 show crypto gdoi gm path --json | json_test '.paths[0].verdict == "no answer"'; }
require "its first probes are lost, because site 2 is down" netlab_wait 30 has_probed
netlab_in gm1 sh -ec 'ip address flush lan0 scope global; ip address add 192.168.13.254/24 dev lan0'
for n in 2 3 4; do netlab_start_gm $n; done
for n in 2 3 4; do require "gm$n registers" netlab_wait 30 netlab_registered $n; done

require "the agent finds the stateful firewall" netlab_wait 30 notes_firewall
require "site 1 reaches site 2" netlab_wait 30 reaches 1 2
require "gm2 has reported" becomes 2 healthy
netlab_stop gm2
check "a stopped G-IKEv2 agent passes no traffic" is_cut_off 1 2
check "it raises no alarm while it may be restarting" becomes 2 unknown 5
check "it is reported within a minute" becomes 2 stopped 55
netlab_start_gm 2
check "it is healthy again after a start" becomes 2 healthy
netlab_stop gm3
check "a restart raises no alarm between the two agents" becomes 3 unknown 5
netlab_start_gm 3
check "or when the next one starts" raises_no_alarm 3
check "which is healthy" becomes 3 healthy
netlab_start ping h1 ping -n -q -i 0.5 192.168.14.10
require "gm1 probes again" netlab_wait 90 probe_is_answered
check "traffic flows over the asymmetric path" reaches 1 2
check "the router that only sends is healthy, although its LAN address has changed" becomes 1 healthy
check "so is the router that only receives" becomes 3 healthy
check "an idle site with a stateful firewall is healthy" has_verdict 4 healthy
netlab_stop ping

check "that firewall drops connections from other sites" is_cut_off 2 4
check "which is reported" becomes 4 traffic-blocked
check "connections from the site itself work" netlab_wait 10 reaches 4 2
check "and show that the rule is intended" becomes 4 healthy

netlab_stop gm3
check "a stopped GDOI agent passes no traffic" is_cut_off 1 2

require "the group changes to passive mode" netlab_ksctl 1 policy mode G1 passive --yes
netlab_start ping h4 ping -n -q -i 0.5 192.168.14.10
check "that is no fault" becomes 4 rollout
netlab_in wan nft 'add table ip wan; add chain ip wan transit { type filter hook forward priority 0; }; add rule ip wan transit ip protocol esp drop'
check "a WAN that drops ESP stops its traffic" is_cut_off 4 2
check "which is reported" becomes 4 no-replies

check "the stopped GDOI agent is reported too" becomes 3 stopped 45
check "explain agrees" json_test '.fails and .health.cause == "stopped"' < <(netlab_ksctl 1 explain gm 10.1.15.2 --json)
e2e_end
