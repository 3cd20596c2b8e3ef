#!/usr/bin/env bash
# Injects the failures of docs/monitor/troubleshooting.md. For each, REST names the cause within 40 s (members report every 5 s), ksctl status,
# explain, the metrics and the web UI agree, and a shipped alert fires. None fires on a healthy network.
set -u
E2E=qhe
NETLAB_QUICK=1
NETLAB_CROWD=10.1.64.0/24
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/npm.sh"
. "$root/tests/lib/wan.sh"
cd "$NETLAB_DIR" || exit 1
umask 077

# Each row: the member or server, the cause, a pattern for the reason, and the injection.
# REST is always asked on ks1, also about ks2, ks3 and member 38, which tries only ks2.
# Members 1 to 8 are routers. Those from 20 have no data path, and share a host.
member_failures='
20 silent           acknowledge          netlab_stop gm20 KILL
21 wrong-key        authentication       restart s,^psk_file.*,psk="wrong";,
22 phase1           offered.aes128       restart 1iike={proposals=["aes128-sha512-ecp384"];};
23 unknown-group    group.3334           restart s/3333/3334/
24 clock            1440.min.behind      with_clock -86400
25 traffic          did.not.arrive       drop ip daddr 10.1.64.25 udp dport 848 @th,208,8 33
26 silent           acknowledge          drop ip saddr 10.1.64.26 udp dport 848 @th,208,8 35
27 protocol         only.G-IKEv2         restart s/3333/8888/
32 reply-lost       dropped              lose_large_replies
33 phase1           certificate          with_certificate stranger restart
34 server-rejected  clock                with_certificate ca with_clock 1970
35 server-rejected  certificate          with_certificate ca restart s/ca.pem/stranger.pem/
64 unauthorized     name                 restart s/^local.=.{/&name="x.example";/
65 unauthorized     member.list          restart
38 unknown-group    group.3335           restart s/3333/3335/;s/10.1.11.2/10.1.12.2/
66 unknown-peer     no.pre-shared        restart
1  cleartext        receive-only         with_datapath direction="receive-only";
2  traffic-blocked  in.cleartext         ping_from 2 1
3  unprotected      datapath.deny        with_datapath deny=({src="192.168.0.0/16";dst="192.168.0.0/16";});
4  no-replies       no.ESP.is.received   block_esp
5  traffic-blocked  integrity            corrupt_esp
7  policy           anti-replay          restart s/3333/4444/;s/"user"/"xfrm"/
8  traffic-blocked  WAN                  netlab_in gm8 ip link delete wan0
'
# The long suite reuses the members for a second round, and adds the server rows that start with "+".
more_member_failures='
21 silent           acknowledge          drop ip saddr 10.1.64.21
22 silent           acknowledge          restart s/10.1.64.22/10.1.64.122/
23 traffic          did.not.arrive       without_multicast_route
25 traffic          did.not.arrive       modify ip daddr 10.1.64.25 udp dport 848 @th,208,8 33 @th,1600,32 set 1
36 phase1           ike.certificate      with_rsa_certificate
37 unauthorized     source.address       with_foreign_certificate
3  traffic-blocked  unknown.SPI          change_spi
4  traffic-blocked  drop                 close_firewall
5  traffic-blocked  no.ESP.is.received   block_probes
8  no-capacity      sender.IDs           exhaust_sender_ids
1  traffic          black.hole           lose_large_packets
'
server_failures='
10.1.12.2 slow-disk           sync.takes     wan_sync_ms ksd2 300
10.1.21.2 server-certificate  expired        expire_certificate
10.1.21.2 server-clock        s.ahead        skew_clock
+10.1.21.2 catching-up        behind         fall_behind
+10.1.21.2 server-unreachable no.connection  drop ip saddr 10.1.21.2 ip protocol tcp
10.1.21.2 server-unreachable  no.connection  netlab_stop ksd3 KILL
+10.1.21.2 server-unreachable no.connection  misconfigure ADDRESS_AWAITED s/10.1.21.2/10.1.21.9/
+10.1.21.2 server-unreachable no.connection  misconfigure NODE_KEY_FAILED s/ks3.key/ks2.key/
+10.1.21.2 server-unreachable no.connection  misconfigure in.use s/ks3.data/ks2.data/
+10.1.21.2 server-unreachable no.connection  deny_access
+10.1.21.2 server-unreachable no.connection  start_other_cluster
10.1.11.2 no-quorum           minority       drop ip saddr 10.1.12.2
+10.1.21.2 rolled-back        rolled.back    roll_back
+10.1.11.2 server-removed     recover|replac recover_elsewhere
10.1.11.2 not-ready           cluster        lose_disk
'

address_of() { case $1 in 8) echo 10.1.64.8 ;; ?) echo "10.1.$((12 + $1)).2" ;; 6[45]) echo "10.1.65.$1" ;; 66) echo 10.2.0.1 ;; ??) echo "10.1.64.$1" ;; *) echo "$1" ;; esac; }
set_clock() { python3 -c 'import os, struct, sys; os.write(os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY), struct.pack("=q", int(sys.argv[2])))' "$1.offset" "$2"; }
start_with_clock() { # NAME NAMESPACE CLOCK COMMAND...
    [ -e "$3.offset" ] || head -c 8 /dev/zero > "$3.offset"
    netlab_start "$1" "$2" env WALL_OFFSET="$PWD/$3.offset" LD_PRELOAD="$PWD/wall_offset.so" ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" "${@:4}"
}
issue() { # CA NAME ADDRESS
    openssl req -x509 -newkey "${key_type:-ec:p256.pem}" -nodes -subj "/CN=$2" -keyout "$2.private" -out "$2.pem" \
        ${1:+-CA "$1.pem" -CAkey "$1.private" -addext "subjectAltName=IP:$3" -addext basicConstraints=CA:FALSE} 2> /dev/null
}

# The injections act on member $n.
restart() {
    netlab_stop "gm$n"
    sed -i "${1:-}" "gm$n.conf"
    start_with_clock "gm$n" "$( ((n < 20)) && echo "gm$n" || echo crowd)" "gm$n" "$NETLAB_BIN/gm-agent" -c "$PWD/gm$n.conf"
}
modify() { netlab_in wan nft add rule ip lab path "$@"; }
drop() { modify "$@" drop; }
repair_wan() { netlab_in wan nft flush chain ip lab path; }
ping_from() { netlab_start "ping$1" "h$1" ping -q -i 0.3 "192.168.$((12 + $2)).10"; }
with_datapath() { restart "s|^datapath = {|& $1|"; }
with_clock() { set_clock "gm$n" $(($1 == 1970 ? 1000 - $(date +%s) : $1)) && restart; }
with_certificate() {
    issue "$1" "gm$n" "$(address_of "$n")"
    sed -i "s|^psk_file.*|certificate = \"$PWD/gm$n.pem\"; private_key = \"$PWD/gm$n.private\"; trust_anchors = \"$PWD/ca.pem\";|" "gm$n.conf"
    "${@:2}"
}
lose_large_replies() { drop ip daddr "$(address_of "$n")" ip length gt 400 && restart; }
block_esp() { drop ip saddr 192.168.16.0/24 ip protocol esp && ping_from 4 6; }
block_probes() { drop ip saddr 192.168.17.0/24 ip protocol esp && with_datapath 'probe = [ "192.168.18.10" ];'; }
corrupt_esp() { modify ip daddr 192.168.17.10 ip protocol esp @th,256,32 set 1 && ping_from 5 6; }
with_rsa_certificate() { key_type=rsa:2048 with_certificate ca restart; }
with_foreign_certificate() { with_certificate ca issue ca "gm$n" 10.1.64.99 && restart; }
change_spi() { modify ip daddr 192.168.15.10 ip protocol esp @th,0,32 set 4660 && ping_from 3 2; }
close_firewall() { netlab_in gm4 nft 'add table inet fw; add chain inet fw transit { type filter hook forward priority 0; policy drop; }' && restart; }
lose_large_packets() { drop ip saddr 192.168.13.0/24 ip length gt 1200 && with_datapath 'probe = [ "192.168.14.10" ];'; }
rejoin() { netlab_stop "gm$n" && rm "gm$n.log" && restart "$1" && netlab_wait 30 grep -q GM_REGS_COMPL "gm$n.log"; }
# One lost rekey is no fault. The second is sent once the member has recovered from the first.
rekey_twice() { # GROUP MEMBER
    local registrations
    registrations=$(e2e_log_count "gm$2" GM_REGS_COMPL)
    netlab_wait 20 netlab_ksctl 1 rekey "$1" && netlab_wait 30 e2e_log_at_least "gm$2" GM_REGS_COMPL $((registrations + 1)) && netlab_wait 30 netlab_ksctl 1 rekey "$1"
}
without_multicast_route() { rejoin s/3333/5555/ && rekey_twice G3 "$n"; }
register_until_rejected() { grep -q KS_GM_NO_ROOM ksd1.log || { netlab_registered 8 && netlab_in gm8 "$NETLAB_BIN/gm-agent" -c gm8.conf clear crypto gdoi; false; }; }
exhaust_sender_ids() { rejoin 's/3333/6666/; s/"wan0";/"manage0"; threads = 8;/' && netlab_wait 60 register_until_rejected; }

start_ks3() { netlab_stop ksd3; : > ksd3.log; netlab_start ksd3 ks3 "${@:2}" "$NETLAB_BIN/ksd" -c "$PWD/$1"; }
misconfigure() { # MESSAGE EDIT [WRAPPER...]
    repair_wan
    netlab_in wan tc qdisc delete dev ks3 root 2> /dev/null
    sed "$2" ksd3.conf > wrong.conf
    start_ks3 wrong.conf "${@:3}"
    check "the server logs $1" netlab_wait 20 grep -q "$1" ksd3.log
}
use_certificate() { cp "$1" ks3.pem && kill -HUP "$(< ksd3.pid)"; }
expire_certificate() {
    cp ks3.pem valid.pem
    openssl req -new -key ks3.private -subj /CN=ks3 | openssl x509 -req -CA ca.pem -CAkey ca.private -days 0 -out expired.pem 2> /dev/null
    cp expired.pem ks3.pem && netlab_stop ksd3 # A reload would keep the valid certificate.
    start_with_clock ksd3 ks3 ks3 "$NETLAB_BIN/ksd" -c "$PWD/ksd3.conf"
    check "status names the server" netlab_wait 20 shows '(server-certificate): ks3' status
}
skew_clock() { use_certificate valid.pem && set_clock ks3 3600; }
deny_access() { cp -a ks3.data denied && chown nobody denied/* && misconfigure FILE_DENIED s/ks3.data/denied/ setpriv --bounding-set=-dac_override,-dac_read_search; }
start_other_cluster() {
    drop ip daddr 10.1.21.2 && mkdir other.data && sed '/^ike/! s/ks3\./other./; s/join = [^;]*;//' ksd3.conf > other.conf && start_ks3 other.conf
    netlab_wait 20 netlab_api 3 /livez
    check "ks3 bootstraps another cluster" netlab_ksctl 3 cluster init
    repair_wan
    check "the clusters reject each other" netlab_wait 30 grep -q PEER_REFUSED ksd1.log ksd3.log
}
fall_behind() {
    netlab_in wan tc qdisc add dev ks3 root tbf rate 32kbit burst 4k latency 200ms
    { echo identity,groups; seq -f 'branch%g.example,G2' 4000; } > branches.csv
    netlab_ksctl 1 branch add --csv branches.csv > /dev/null
}
# A memory error in ks1. A second call repairs it.
flip_bit() {
    timeout 120 gdb -batch -nx -iex 'set debuginfod enabled off' -p "$(< ksd1.pid)" -ex 'break state_check_tick' -ex continue \
        -ex 'set var c->state.groups[1]->record.next_sid ^= 64' > gdb.log 2>&1
    netlab_wait 30 netlab_ksctl 2 rekey G1 && netlab_ksctl 2 cluster check > /dev/null 2>&1
}
roll_back() { netlab_stop ksd3 && rm -r ks3.data && mv old.data ks3.data && start_ks3 ksd3.conf; }
recover_elsewhere() {
    netlab_stop ksd2 && netlab_stop ksd3
    netlab_in ks2 "$NETLAB_BIN/ksd" -c "$PWD/ksd2.conf" --recover --yes > /dev/null && netlab_start ksd2 ks2 "$NETLAB_BIN/ksd" -c "$PWD/ksd2.conf"
    repair_wan
}
lose_disk() { netlab_stop ksd1 && rm -rf ks1.data/* && e2e_start_ksd; }

rest_names() { # ADDRESS CAUSE PATTERN
    netlab_api 1 "/v1/health?address=$1" | tee problem.json |
        json_test --arg a "$1" --arg c "$2" --arg p "$3" 'any(.problems[] | select(.cause == $c) | .examples[]; (.address // $a) == $a and (.detail | test($p)))'
}
detected() { e2e_within 40 rest_names "$@" || { jq -c .problems problem.json; return 1; }; }
shows() { netlab_ksctl 1 "${@:2}" > view.txt; grep -qF -- "$1" view.txt || { cat view.txt; return 1; }; }
page_shows() { [[ " $(tail -n 1 page.log) " == *" $1 "* ]]; }
exits_with() { netlab_ksctl 1 status > status.txt; [ $? = "$1" ]; }
# Evaluates an expression after 20 minutes of the metrics as they are now.
alerts_satisfy() {
    netlab_api 1 /metrics | jq -Rn --arg rules "$root/deploy/monitoring/quorate.rules.yml" --arg expr "$1" '{rule_files: [$rules], tests: [{interval: "1m",
        input_series: [inputs | capture("^(?<name>quorate_\\w+)({(?<labels>.*)})? (?<value>.*)")
            | {series: "\(.name){job=\"quorate\",\(.labels // "")}", values: "\(.value)+0x20"}],
        promql_expr_test: [{expr: "count(\($expr)) > bool 0", eval_time: "20m", exp_samples: [{labels: "{}", value: 1}]}]}]}' > alerts.yml
    "$promtool" test rules alerts.yml > alerts.txt 2>&1 || { cat alerts.txt; return 1; }
}
views_agree() { # ADDRESS CAUSE
    shows "($2)" status && shows "($2)" explain gm "$1" && page_shows "$2" && alerts_satisfy "ALERTS{alertstate=\"firing\", cause=\"$2\"}"
}
verify() {
    check "$n: ${injection[*]}: REST names $cause" detected "$(address_of "$n")" "$cause" "$pattern"
    check "$n: all views agree, and an alert fires" netlab_wait 10 views_agree "$(address_of "$n")" "$cause"
}
inject() { "${injection[@]}"; }
inject_and_verify() { inject; verify; }
each_row() { while read -r n cause pattern rest <&3; do read -ra injection <<< "$rest"; [ -z "$n" ] || "$2"; done 3<<< "$1"; }

build_network() {
    netlab_up 8 3
    netlab_namespace crowd
    netlab_link wan crowd 10.1.64.254/24 crowd wan0 10.1.64.1/24
    netlab_in crowd ip route add default via 10.1.64.254
    netlab_link wan manage 10.1.63.1/24 gm8 manage0 10.1.63.2/24 # Member 8 can still report without its uplink.
    printf '%s\n' 'address add 10.1.64.8 dev manage0' 'route add 10.1.11.2 via 10.1.63.1' | netlab_in gm8 ip -batch -
    printf 'route add %s\n' '10.1.64.8 via 10.1.63.2' {10.1.65.0/24,10.2.0.1}' dev crowd' | netlab_in wan ip -batch -
    netlab_in wan nft 'add table ip lab; add chain ip lab path { type filter hook forward priority 0; }'
    for n in {1..8} {20..27} {32..38} {64..66}; do
        netlab_gm_conf "$n" 10.1.11.2
        sed -i "s/^local = { address = [^;]*/local = { address = \"$(address_of "$n")\"/" "gm$n.conf"
        echo 'report_interval_s = 5; request_timeout_s = 3; retry_max_s = 4;' >> "gm$n.conf"
        without_path_probes "$n" # Each row must have a single cause.
        ((n >= 20)) || continue
        sed -i 's/^datapath.*/datapath = { backend = "none"; };/' "gm$n.conf"
        netlab_in crowd ip address add "$(address_of "$n")" dev wan0
    done
}
start_cluster() {
    local common='server_address = "10.1.11.2"; policy = ( { } );'
    openssl ecparam -name prime256v1 -out p256.pem
    issue '' ca && issue '' stranger && issue ca ks1 10.1.11.2 || return
    netlab_ksd_conf 1
    sed -i "s|^ike = {|& certificate = \"$PWD/ks1.pem\"; private_key = \"$PWD/ks1.private\";|; s|members = \\[|& \"10.1.16.0/22\", \"x.example\",|; s/count = 8/count = 3/
        s|^groups = (|& { name = \"G2\"; identity = 4444; $common replay = { window_ms = 1900; }; },|
        s|^groups = (|& { name = \"G3\"; identity = 5555; $common rekey = { transport = \"multicast\"; address = \"239.1.1.1\"; }; },|
        s|^groups = (|& { name = \"G6\"; identity = 8888; $common protocol = \"gikev2\"; },|
        s|^groups = (|& { name = \"G4\"; identity = 6666; $common tek = { transform = \"aes256-gcm16\"; sid_bits = 8; }; },|" ksd1.conf
    echo "trust_anchors = ( \"$PWD/ca.pem\" ); cluster = { listen = \"10.1.11.2\"; priority = 100; };" >> ksd1.conf
    for n in 2 3; do
        netlab_ksd_cluster_conf $n && issue ca ks$n "$(netlab_ks_net $n).2"
        sed -i "s|^ike = {|& certificate = \"$PWD/ks$n.pem\"; private_key = \"$PWD/ks$n.private\";|; s|^node = {|& name = \"ks$n\";|" ksd$n.conf
    done
    e2e_start_ksd
    netlab_wait 30 netlab_founds 1 && e2e_ready || return
    wan_start ksd2 ks2 "$NETLAB_BIN/ksd" -c "$PWD/ksd2.conf" --join "$(netlab_ksctl 1 cluster token)"
    netlab_wait 30 netlab_voters 1 2 || return
    start_with_clock ksd3 ks3 ks3 "$NETLAB_BIN/ksd" -c "$PWD/ksd3.conf" --join "$(netlab_ksctl 1 cluster token)"
    netlab_wait 30 netlab_voters 1 3
}
stop_members() { for name in gm{{1..8},{21..23},25,26,27,{32..38},{64..66}} ping{1..6}; do netlab_stop "$name"; done; }
is_healthy() { netlab_api 1 "/v1/health?address=$(address_of "$n")" | json_test '.branches.healthy + .branches.inactive > 0'; }
all_healthy() { netlab_api 1 /v1/health | json_test '.state == "healthy" and .branches.healthy == 7 and [.inactive[] | .cause, .count] == ["no-datapath", 7]'; }
has_acknowledged() { grep -q GM_RECV_REKEY gm20.log || { netlab_registered 20 && netlab_ksctl 1 rekey G1; false; }; }
rekey_until_absent() { netlab_ksctl 1 rekey G1; rest_names 10.1.64.20 absent dropped; }

promtool=$("$root/tests/lib/promtool.sh") || exit 1
gcc -shared -fPIC -O1 "$root/tests/lib/wall_offset.c" -o wall_offset.so || exit 1
require "a browser can be driven" npm_tools
netlab_psk > /dev/null
build_network
mkdir correct && cp gm*.conf correct
require "three key servers form one cluster" start_cluster
require "a branch is provisioned" netlab_ksctl 1 branch add 10.1.64.20 --group G1 --credential psk --site Leeds
od -An -N32 -tx1 /dev/urandom | tr -d ' \n' > backup.key
require "a backup exists, as in a new installation" netlab_ksctl 1 cluster backup "$PWD/first.backup"
NODE_PATH=$npm_home/node_modules HOME=$PWD netlab_start page ks1 node "$root/tests/e2e/ui/health_page.mjs"
for n in {1..6} 8 {20..26}; do restart; done
require "the branch acknowledges a rekey" netlab_wait 90 has_acknowledged
check "a healthy network is reported as healthy" netlab_wait 30 all_healthy
check "ksctl status exits with 0" netlab_wait 10 exits_with 0
check "the web UI agrees" netlab_wait 20 page_shows healthy
check "it states when traffic would stop" netlab_wait 20 page_shows 'if all key servers fail now. The cluster tolerates 1 server failure.'
check "no alert fires" netlab_wait 5 alerts_satisfy 'absent(ALERTS)'

each_row "$member_failures" inject
n=20 cause=no-report pattern=no.report.for verify # until it misses a rekey
check "rekeys are sent" rekey_twice G1 25
each_row "$member_failures" verify
check "ksctl status exits with 2" exits_with 2
cat status.txt
check "it fits on one screen" [ "$(wc -l < status.txt)" -le 24 ]
check "it names the site" grep -q '10.1.64.20 at Leeds' status.txt
check "a branch that is dropped for its silence remains a problem" netlab_wait 40 rekey_until_absent
stop_members
if [ "${QUORATE_LONG:-0}" = 1 ]; then
    cp -a ks3.data old.data
    cp correct/* . && repair_wan
    for n in {1..6} 21 22 25; do rejoin '' && netlab_wait 30 is_healthy; done
    each_row "$more_member_failures" inject
    check "rekeys are sent" rekey_twice G1 25
    each_row "$more_member_failures" verify
    stop_members
    each_row '10.1.11.2 diverged has.diverged flip_bit' inject_and_verify
    flip_bit
    check "the repaired server is ready again" netlab_wait 90 netlab_api 1 /readyz
    server_failures=${server_failures//+/}
fi
each_row "$(grep -v ^+ <<< "$server_failures")" inject_and_verify
netlab_stop ksd1
check "a server that does not run is unknown" exits_with 3
e2e_end
