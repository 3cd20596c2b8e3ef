#!/usr/bin/env bash
# Enrolment works once the group encrypts, and the ACL covers key servers that share a host. A removed router enrols again through its
# running agent, also at a server that it has never heard of, and "--force" keeps the operator's settings.
# A first enrolment lists the interfaces and chooses the site address.
set -u
E2E=qea
. "$(dirname "$0")/../../lib/e2e.sh"

netlab_up 1 1
netlab_psk > /dev/null
NETLAB_CROWD=192.168.13.1/32 netlab_ksd_conf 1
sed -i 's|policy = (|& { src = "10.0.0.0/8"; dst = "10.0.0.0/8"; },|' "$NETLAB_DIR/ksd1.conf"
sed -i 's/^ *listen = "10.1.11.2";/listen = "0.0.0.0"; advertise = "10.1.11.2";/' "$NETLAB_DIR/ksd1.conf"
echo 'cluster = { listen = "0.0.0.0"; advertise = "127.0.0.1"; };' >> "$NETLAB_DIR/ksd1.conf"
netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
require "a cluster that advertises a loopback address starts" netlab_wait 30 netlab_founds 1

conf=$NETLAB_DIR/gm1.conf
agent() { netlab_in gm1 timeout 8 "$NETLAB_BIN/gm-agent" -c "$conf" "$@"; }
enrols() { netlab_ksctl 1 enrol token G1 10.1.13.2 | agent enrol --token - --force --server "$@"; }
says() { "${@:2}" 2>&1 | grep -E -- "$1"; }
has_settings() { grep 'wan = \[ "wan0", "wan1" \]; # LTE' "$conf" && grep '^retry_max_s = 30;' "$conf" && grep 'backend = "user"' "$conf"; }

require "a router enrols" netlab_wait 10 enrols 10.1.11.2 --backend user
netlab_link wan second 10.2.0.1/24 gm1 wan1 10.2.0.13/24
sed -i "s|/run/quorate/gm-agent.sock|$NETLAB_DIR/gm1.sock|; s|wan = \"wan0\";|wan = [ \"wan0\", \"wan1\" ]; # LTE\n|" "$conf"
echo 'retry_max_s = 30;' >> "$conf"
netlab_start_gm 1
require "it registers" netlab_wait 30 netlab_registered 1
check "its agent exempts enrolment at the host's address" netlab_wait 10 says '10.1.11.2.*8482' agent show crypto gdoi gm acl exempt
require "it is removed" netlab_ksctl 1 branch remove 10.1.13.2
netlab_in ks1 ip address add 10.1.11.3/24 dev wan0
check "its agent protects other traffic to the key server" says '100% packet loss' netlab_in gm1 ping -c 1 -W 0.5 10.1.11.3
conf=$NETLAB_DIR/other.conf check "enrolment passes the agent" enrols 10.1.11.2 --lan lan0

cp -p "$conf" "$conf.good"
echo 'log = {' >> "$conf"
cp "$conf" "$conf.bad"
check "a file that does not parse is reported" says 'Correct the file.*token has not been used' enrols 10.1.11.2
check "and left alone" cmp "$conf" "$conf.bad"
mv "$conf.good" "$conf"
rm "$conf.psk"
check "a router that has lost its key enrols at a server that its agent does not know" enrols 10.1.11.3
check "it keeps its settings and comments" has_settings
check "the command can be repeated at once, with the options of a first enrolment" enrols 10.1.11.3 --wan wan0 --lan lan0
check "which keeps the second uplink" has_settings
netlab_link wan third 192.168.23.2/24 gm1 lan1 192.168.23.1/22
require "a larger LAN is listed" agent interface lan lan1
check "the router enrols again with its first LAN" enrols 10.1.11.3 --lan lan0
check "which keeps both LANs and the site address" grep 'lan = . "lan0", "lan1" .*site_address = . "192.168.13.1" ' <(tr -d '\n' < "$conf")
completed=$(e2e_log_count gm1 GM_REGS_COMPL)
netlab_stop gm1
netlab_start_gm 1
check "it registers with the new key" netlab_wait 30 e2e_log_at_least gm1 GM_REGS_COMPL $((completed + 1))

# The choices of a first enrolment, on a router without an agent.
netlab_stop gm1
agent open > /dev/null
conf=$NETLAB_DIR/new.conf out=$NETLAB_DIR/out
at() { netlab_in gm1 ip -batch - <<< "${1//; /$'\n'}"; }
writes() { # TEXT OPTION...
    rm -f "$conf"
    enrols 10.1.11.2 "${@:2}" > "$out" 2>&1
    grep -F -- "$1" "$conf" || { cat "$out" "$conf"; return 1; }
}
answers() { # LINE...
    rm -f "$conf"
    printf '%s\n' "$@" | netlab_in gm1 timeout 8 script -qec \
        "$NETLAB_BIN/gm-agent -c $conf enrol --server 10.1.11.2 --token $(netlab_ksctl 1 enrol token G1 10.1.13.2)" /dev/null
}
check "two uplinks are kept" writes 'wan = [ "wan0", "wan1" ]; lan = [ "lan0" ];' --wan wan0 --wan wan1 --lan lan0
check "an uncertain interface is named with its command" grep "Not listed: lan1 .*gm-agent -c $conf interface lan lan1" "$out"
check "on a terminal, enrolment asks, and repeats a question" answers lan yes wan skip
check "the answers are written" grep -F 'wan = [ "wan0", "wan1" ]; lan = [ "lan0" ];' "$conf"
asks_for_lan() { rm -f "$conf"; ! enrols 10.1.11.2 "$@" > "$out" 2>&1 && grep 'cannot determine the LAN' "$out"; }
at 'link delete lan1; address flush dev lan0'
check "a second uplink is not taken for a LAN that has no address yet" asks_for_lan
at 'link add virbr0 up type bridge; link set lan0 master virbr0; address add 192.168.13.1/24 dev virbr0'
check "or whose hosts are guests" netlab_wait 5 asks_for_lan
at 'link delete virbr0; address add 192.168.13.1/24 dev lan0'
enrols_on_lan() { # OPTION...
    rm -f "$conf"
    agent enrol --server 10.1.11.2 --token "$(netlab_ksctl 1 enrol token G1 192.168.13.1)" "$@" < /dev/null 2>&1 | tee "$out"
}
check "the LAN of the member's address is not taken for an uplink" eval 'enrols_on_lan | grep "Candidates: .*lan0"'
check "also if --wan names the uplink" eval 'enrols_on_lan --wan wan0 --lan wan1 | grep "Not listed: lan0"'
at 'route add default via 10.2.0.1 metric 50; address add 192.168.113.1/24 dev lan0 label lan0:1; link set lan0 down'
at 'address add 192.168.255.1/32 dev lo label lo:1; link add docker0 up type bridge; address add 172.17.0.1/16 dev docker0'
at 'link add vrrp0 link lan0 type macvlan; address add 192.168.13.254/24 dev vrrp0'
check "a default route makes an uplink; aliases, guest bridges and macvlans need no entry" writes 'wan = [ "wan0", "wan1" ]; lan = [ "lan0" ];'
check "so none is named" output_lacks 'Not listed' cat "$out"
check "the site address is on the LAN, although that is down" grep -F 'site_address = [ "192.168.13.1" ];' "$conf"
at 'route add 10.1.0.0/16 via 10.1.13.1; route delete default dev wan0'
check "beside a WAN with specific routes, the Internet line is not listed" writes 'wan = "wan0"; lan = [ "lan0" ];'
check "but named" grep 'Not listed: wan1 is an uplink .*interface wan wan1' "$out"
netlab_in wan sysctl -qw net.ipv6.conf.gm1.disable_ipv6=0
netlab_in gm1 sysctl -qw net.ipv6.conf.wan0.disable_ipv6=0
netlab_in wan ip address add fe80::1/64 dev gm1 nodad
netlab_in wan ip route add 10.1.13.2 via inet6 fe80::2 dev gm1
at 'link delete wan1; address flush dev wan0; address add fe80::2/64 dev wan0 nodad; address add 10.1.13.2/32 dev lo label lo:2'
at 'route add 10.1.11.0/24 via inet6 fe80::1 dev wan0 src 10.1.13.2; address flush dev lan0; address add 172.31.0.1/24 dev lan0'
check "an unnumbered uplink is recognised" writes 'wan = "wan0"; lan = [ "lan0" ];'
check "without a LAN in the ACL, the site address is a loopback address" grep -F 'site_address = [ "10.1.13.2" ];' "$conf"
e2e_end
