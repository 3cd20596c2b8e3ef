#!/usr/bin/env bash
# "ksctl path" with real agents that report to different key servers, while a third server is asked. Routine probes are off until the end.
# Router 3 is a standby router of site 2, which reaches site 1 through its LAN.
set -u
E2E=qpc
NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
out=$NETLAB_DIR/out
a=10.1.13.2 b=10.1.14.2 standby=10.1.15.2
shown() { "$@" || { sed 's/^/# /' "$out"; return 1; }; }
exits() { netlab_ksctl 3 path "${@:2}" > "$out" 2>&1; [ $? = "$1" ]; }
says() { shown exits "$1" "${@:3}" && shown grep -Eqz -- "$2" "$out"; } # STATUS PATTERN ARGUMENT...
gives() { shown exits "$1" "${@:3}" --json && shown json_test "$2" < "$out"; } # STATUS FILTER ARGUMENT...
rest() { # METHOD PATH BODY [OPTION...]
    netlab_in ks3 curl -sS --unix-socket "$NETLAB_DIR/ks3.data/ksd.sock" -H Content-Type:application/json -X "$1" "http://localhost$2" -d "${@:3}"
}
set_group() { rest PATCH /v1/policy/groups/G1 "$1" | json_test .revision; }
drop() { netlab_in wan nft "flush ruleset; table inet t { chain f { type filter hook forward priority 0; meta l4proto esp $1 drop; }; }"; }
has_site() { netlab_api 3 "/v1/branches/$1" | grep -qF "$2"; }

netlab_up 3 3
netlab_in gm3 ip address flush dev lan0
netlab_in gm3 ip address add 192.168.14.2/24 dev lan0
netlab_in gm1 ip address add 10.20.13.1/24 dev lan0
for ns in wan gm1 gm2; do
    netlab_in $ns sysctl -qw net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.default.disable_ipv6=0 net.ipv6.conf.all.forwarding=1
done
for n in 1 2; do
    netlab_in wan ip address add fd01:$n::1/64 dev gm$n nodad
    netlab_in gm$n ip address add fd01:$n::2/64 dev wan0 nodad
    netlab_in gm$n ip address add fd00:$n::1/64 dev lan0 nodad
    netlab_in gm$n ip route add default via fd01:$n::1
    netlab_in wan ip route add fd00:$n::/64 via fd01:$n::2
done
netlab_psk > /dev/null
require "three key servers form one cluster" netlab_cluster 3
require "the group protects both families" set_group '{"path_probes": "off",
    "policy": [{"src": "192.168.0.0/16", "dst": "192.168.0.0/16"}, {"src": "fd00::/16", "dst": "fd00::/16"}]}'
netlab_members_of_three
require "site 1 is reported" netlab_wait 30 has_site $a 192.168.13.0/24
require "site 2 is reported" netlab_wait 30 has_site $b 192.168.14.0/24

works='.ok and .shared_key and all(.directions[]; .protected and .largest_packet == .full_size and .full_size > 1380)'
check "two branches reach each other" gives 0 "$works" $a $b
cp "$out" "$out.first"
check "IPv6 hosts select their branches" gives 0 "$works and .to.branch == \"$b\" and .to.probe_address == \"fd00:2::1\"" fd00:1::10 fd00:2::10
drop "iifname gm2"
check "one-way loss has a direction" gives 1 '.ok == false and .shared_key and [.directions[].state] == ["works", "broken"]' $a $b
drop "iifname gm1 meta length > 1400"
check "a size limit names its cure" says 1 "$a -> $b: limited.*datapath.mtu = 13[0-4][0-9] on $a.*$b -> $a: works" $a 192.168.14.10
netlab_in wan nft flush ruleset
check "another server still has the first result" \
    same_value "$(jq -cS . "$out.first")" "$(netlab_api 1 "/v1/paths/checks/$(jq .id "$out.first")" | jq -cS .)"
check "checks are audited" grep -q "/v1/paths/checks.*$b" <(netlab_ksctl 1 audit)

check "a cleartext network is not protected" gives 1 ".ok == false and .from.branch == \"$a\" and .directions[0].protected == false" 10.20.13.9 $b
check "the ACL is judged for a host without an agent" gives 1 '.ok == null and .to.branch == null and .directions[0].protected' $a 192.168.99.9
check "an unknown name is rejected" says 1 'Branch not found: "Leeds"' $a Leeds
for n in 1 2; do netlab_ksctl 3 branch add 10.9.0.$n --group G1 --site Leeds > /dev/null 2>&1; done
check "an ambiguous name is rejected" says 1 'ambiguous.*10.9.0.1, 10.9.0.2' $a Leeds
check "an unregistered branch is rejected" says 1 '10.9.0.1 is not registered' $a 10.9.0.1
check "mixed families are rejected" says 1 'different address families' 192.168.13.10 fd00:2::10
rest PUT /v1/policy/groups/G2 '{"identity": 4444, "server_address": "10.1.11.2", "policy": [{"src": "10.0.0.0/8"}]}' > "$out"
check "a second group is added" shown json_test .revision < "$out"
check "another group is rejected" says 1 'not both in that group' $a $b -g G2
netlab_ksctl 3 token create noc --role viewer --json | json_test -r .token | install -m 600 /dev/stdin "$NETLAB_DIR/token"
check "a viewer cannot start a check" says 1 'Insufficient permissions' $a $b -s http://127.0.0.1:8480 --token-file "$NETLAB_DIR/token"

for network in 192.168.13.0/24 10.20.13.0/24; do netlab_in gm3 ip route add $network via 192.168.14.1; done
netlab_gm_conf 3 10.1.21.2
netlab_start_gm 3
check "the second router is reported" netlab_wait 30 has_site $standby 192.168.14.0/24
check "two routers of one site are rejected" says 1 'same site' $b $standby
check "either router may receive the probes" gives 0 "$works and (.to.routers | length) == 2" 192.168.13.10 $standby
check "a network that two sites report is ambiguous" says 1 'report the network of 10.20.13.9' 10.20.13.9 $b

netlab_stop gm1 KILL
rest POST /v1/paths/checks "{\"from\": \"$a\", \"to\": \"$b\"}" > /dev/null
check "a site takes part in one check at a time" says 1 'busy with path check' $standby $a
check "an identical request joins the check, which names the dead agent" says 1 "Not verified: the agent on $a did not answer" $a $b

netlab_stop gm2
netlab_stop gm3
check "routine probes are switched on" set_group '{"path_probes": "on"}'
for n in 1 2 3; do
    echo 'report_interval_s = 8;' >> "$NETLAB_DIR/gm$n.conf"
    netlab_start_gm $n
done
check "working paths are counted" shown netlab_wait 30 says 0 '^Paths: 4 working' list
check "a working path cannot be accepted" says 1 'has a fault to accept' accept --all
drop "oifname gm1"
check "broken paths are listed" shown netlab_wait 40 says 0 "192.168.14.0/24. -> $a .* 2 broken" list
check "a site named A does not abbreviate accept" says 1 'Branch not found: "A"' A $b
check "a network selects one family" gives 0 '.accepted == 1' accept fd00:2::/64
check "two names select both families and directions" says 0 'Faults accepted: 2' accept $a $b
check "accepted paths are not broken" shown netlab_wait 10 says 0 ' 0 broken, 0 limited, 2 accepted' list

for _ in {1..31}; do rest POST /v1/paths/checks '{"from": "10.20.15.9", "to": "10.20.14.9", "group": "G1"}' -i; done > "$out"
check "the rate is limited" shown grep -Eqz ' 429 .*Retry-After: [1-9]' "$out"
netlab_stop ksd1 KILL
netlab_stop ksd2 KILL
check "a check needs a quorum" says 1 'No quorum' $a $b
e2e_end
