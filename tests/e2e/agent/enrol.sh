#!/usr/bin/env bash
# A branch by one command: a token of the key server, gm-agent enrol, and the agent registers with a key that nobody typed.
# Checks "Protection of secrets" (docs/security/model.md): the server's log does not contain the enrolled key.
set -u
E2E=qen
. "$(dirname "$0")/../../lib/e2e.sh"

netlab_up 2 1
netlab_psk > /dev/null
check "a key server of a cluster" netlab_cluster 1
[ "$failed" = 0 ] || { e2e_end; exit 1; }
# The laboratory's key is for gm2 alone; gm1 has none.
sed -i 's#peer = "[^"]*"#peer = "10.1.14.2"#' "$NETLAB_DIR/ksd1.conf"
kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
conf=$NETLAB_DIR/gm1.conf
enrol() { netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$conf" enrol --server 10.1.11.2 --token "$@" >> "$NETLAB_DIR/enrol.log" 2>&1; }
refused() { ! enrol "$@"; }
says() { tail -n 1 "$NETLAB_DIR/enrol.log" | grep -q "$1"; }
no_token() { ! netlab_ksctl 1 enrol token "$@" 2> /dev/null; }

check "no token for a group that is not there" no_token G9 10.1.13.2
check "nor for an address with a key in the configuration" netlab_wait 10 no_token G1 10.1.14.2
token=$(netlab_ksctl 1 enrol token G1 10.1.13.2)
other=$(netlab_ksctl 1 enrol token G1 10.1.13.77)
check "a token for an address of another machine is not used here" refused "$other"
check "and it says so" says 'not configured on this host'
check "a token with another secret is refused" refused "${token/qe1.????/qe1.0000}"
check "and it says so" says 'authentication failed; .*create a new one'
check "options that give no valid configuration are refused" refused "$token" --wan wan0 --lan wan0
check "before the token is used" says 'The token has not been used'
conf=$NETLAB_DIR/missing/gm1.conf check "so is a file that cannot be written" refused "$token"
check "and --start with a file that no service reads" refused "$token" --start
check "none of these leaves a file" [ -z "$(find "$NETLAB_DIR" -name 'gm1.conf*')" ]
netlab_in gm1 sysctl -qw net.ipv4.ip_forward=0 # as on a new Debian system
netlab_namespace management
netlab_link gm1 mgmt0 172.20.0.1/24 management eth0 172.20.0.10/24
netlab_in gm1 ip link set lan0 down
check "a management interface is not mistaken for a LAN that is down" refused "$token"
check "the command asks for the LAN" says 'specify it with --lan'
check "and names the candidates" says 'Candidates: lan0, mgmt0$'
netlab_in gm1 sh -c 'ip link set lan0 up; ip address flush dev lan0'
netlab_in h1 ip link set eth0 down
check "nor for a LAN that has neither a cable nor an address" refused "$token"
check "the command asks again" says 'Candidates: mgmt0$'
netlab_in h1 sh -c 'ip link set eth0 up; ip route add default via 192.168.13.1'
netlab_in gm1 ip route add 172.21.0.0/16 via 172.20.0.10
check "an interface that leads to other routers may be an uplink" refused "$token"
netlab_in gm1 sh -c 'ip route del 172.21.0.0/16; ip address add 192.168.13.1/24 dev lan0'
netlab_start sshd gm1 python3 -c 'import signal, socket; s = socket.create_server(("", 22)); signal.pause()'
listens() { netlab_in gm1 ss -Hltn sport = 22 | grep -q .; }
require "an SSH server listens" netlab_wait 10 listens
for host in h1 h2; do netlab_start "ssh_$host" $host bash -c 'exec cat < /dev/tcp/192.168.13.1/22'; done
has_sessions() { [ "$(netlab_in gm1 ss -Htn state established sport = 22 | wc -l)" = 2 ]; }
check "administrators are connected from both sites" netlab_wait 10 has_sessions
netlab_start collector h2 python3 -c 'import signal, socket; s = socket.create_server(("", 5140)); signal.pause()'
has_collector() { netlab_in h2 ss -Hltn sport = 5140 | grep -q .; }
require "a log collector listens at the other site" netlab_wait 10 has_collector
netlab_start logger gm1 bash -c 'exec cat < /dev/tcp/192.168.14.10/5140'
has_logger() { netlab_in gm1 ss -Htn state established src "$1" dport = 5140 | grep -q .; }
check "the router is connected to it from its WAN address" netlab_wait 10 has_logger 10.1.13.2
netlab_in gm1 ip address add 10.1.99.1/32 dev lo
netlab_in gm1 ip route add 192.168.14.0/24 via 10.1.13.1 src 10.1.99.1
netlab_in wan ip route add 10.1.99.1 via 10.1.13.2
netlab_start loopback_logger gm1 bash -c 'exec cat < /dev/tcp/192.168.14.10/5140'
check "and from a loopback address that a route selects" netlab_wait 10 has_logger 10.1.99.1
check "one command" enrol "$token" --wan wan0 --lan lan0
check "it names the session that the ACL would cut off" grep 'established session .*192.168.14.10.*cuts it off' "$NETLAB_DIR/enrol.log"
check "with the remedy" grep -F '{ src = "192.168.13.1/32"; dst = "192.168.14.10/32"; protocol = "tcp"; src_port = 22; }' "$NETLAB_DIR/enrol.log"
check "but not the session from the LAN" output_lacks 192.168.13.10 cat "$NETLAB_DIR/enrol.log"
check "it names the connection from the WAN address" grep "session .*10.1.13.2 .*192.168.14.10 port = 5140.*uplink's address" "$NETLAB_DIR/enrol.log"
check "and the one from the loopback address" grep "session .*10.1.99.1 .*192.168.14.10 port = 5140.*stalls" "$NETLAB_DIR/enrol.log"
for name in ssh_h1 ssh_h2 sshd logger loopback_logger collector; do netlab_stop $name; done
netlab_in gm1 ip route delete 192.168.14.0/24
netlab_in gm1 ip address delete 10.1.99.1/32 dev lo
check "it names the interfaces" grep -qx 'WAN: wan0; LAN: lan0' "$NETLAB_DIR/enrol.log"
check "it lists the LAN's network" grep -q '^In the ACL: 192.168.13.0/24' "$NETLAB_DIR/enrol.log"
check "it names the unlisted interface, with the command" grep -qF "gm-agent -c $conf interface lan mgmt0" "$NETLAB_DIR/enrol.log"
check "it names the network that forwarding makes reachable" grep -q 'can be routed to and from mgmt0: ' "$NETLAB_DIR/enrol.log"
netlab_in gm1 ip link del mgmt0
check "it lists the remaining step" grep -q -- "- Start the agent.*gm-agent -c $conf$" "$NETLAB_DIR/enrol.log"
check "the files are private" [ "$(stat -c %a "$conf" "$conf.psk" | tr -d '\n' | tr -d 640)" = "" ]
check "a file that is there is not overwritten" refused "$token"
check "the token serves once" refused "$token" --force
check "and it says so" says 'replayed'
check "the configuration is good" netlab_in gm1 "$NETLAB_BIN/gm-agent" -t -c "$conf"
check "the key server kept nothing of it in its log" bash -c "! grep -Ff '$conf.psk' '$NETLAB_DIR/ksd1.log'"

sed -i "s#/run/quorate/gm-agent.sock#$NETLAB_DIR/gm1.sock#" "$conf"
netlab_start gm1 gm1 "$NETLAB_BIN/gm-agent" -c "$conf"
netlab_gm_conf 2 10.1.11.2
netlab_start gm2 gm2 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf"
check "the enrolled one registers" netlab_wait 30 netlab_registered 1
check "and the one of the configuration" netlab_wait 30 netlab_registered 2
check "hosts behind them answer each other" netlab_wait 10 netlab_in h1 ping -q -c 3 -i 0.1 -W 1 192.168.14.10

agent_says() { netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$conf" "${@:2}" | grep -- "$1"; }
netlab_link wan backup 10.9.0.1/24 gm1 wan1 10.9.0.2/24
netlab_in gm1 ip route replace default via 10.9.0.1
check "a new unlisted uplink forwards" [ "$(netlab_in gm1 sysctl -n net.ipv4.conf.wan1.forwarding)" = 1 ]
netlab_in gm1 sysctl -qw net.ipv4.conf.wan1.forwarding=0
check "an unlisted uplink that does not forward is reported" netlab_wait 15 agent_says 'uplink wan1 does not forward' explain
netlab_in gm1 ip route replace default via 10.1.13.1
netlab_in gm1 ip link del wan1

check "the enrolled one is listed as a branch" grep -Eq '^10.1.13.2 .*[0-9]Z +G1 ' <(netlab_ksctl 1 branch list)

# The configuration is read again: what enrolled stays.
kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
completed=$(e2e_log_count gm1 GM_REGS_COMPL)
netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$conf" clear crypto gdoi > /dev/null
check "it registers again" netlab_wait 20 e2e_log_at_least gm1 GM_REGS_COMPL $((completed + 1))
check "a member is revoked" netlab_ksctl 1 enrol revoke 10.1.13.2
revoked_twice() { ! netlab_ksctl 1 enrol revoke 10.1.13.2 2> /dev/null; }
check "once" revoked_twice
netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$conf" clear crypto gdoi > /dev/null
check "and gets no keys any more" netlab_wait 20 bash -c "! '$NETLAB_BIN/gm-agent' -s '$NETLAB_DIR/gm1.sock' show crypto gdoi | grep -q 'Registration status *: Registered'"
removed() { netlab_ksctl 1 json branch remove "$1" --wait | json_test "$2" > /dev/null; }
check "a member with a key of the policy is removed" \
    removed 10.1.14.2 '.access_ended and [.evictions[].state] == ["done"] and (.findings[0] | test("pre-shared key"))'
check "waiting can be repeated" removed 10.1.14.2 '.access_ended and (.changed | not)'
netlab_ksctl 1 members admit G1 10.1.14.2 > /dev/null
completed=$(e2e_log_count gm2 GM_REGS_COMPL)
netlab_in gm2 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf" clear crypto gdoi > /dev/null
check "it returns once it is admitted" netlab_wait 20 e2e_log_at_least gm2 GM_REGS_COMPL $((completed + 1))
netlab_in ks1 curl -sf -o /dev/null -X PATCH -H 'Content-Type: application/json' -d '{"identity": 4444}' \
    'http://127.0.0.1:8480/v1/policy/groups/G1?confirm=true'
check "a removal also ends the keys of a renumbered group" \
    removed 10.1.14.2 '.access_ended and [.evictions[].state] == ["done"]'
check "and the log gives the cause" e2e_log_at_least ksd1 'KS_GROUP_RESET.*lost access.*deleted or renumbered' 1
netlab_stop gm1
agent_says . open --revert-forwarding > /dev/null
check "open --revert-forwarding disables the forwarding that the agent enabled" \
    [ "$(netlab_in gm1 sysctl -n net.ipv4.conf.lan0.forwarding)" = 0 ]
agent_says 'forwarding is disabled' open | sed 's/.*run: //' | netlab_in gm1 sh > /dev/null
check "the commands that open prints restore forwarding" netlab_wait 5 netlab_in h1 ping -q -c 1 -W 1 10.1.11.2
check "and are then no longer printed" output_lacks sysctl agent_says . open

# Groups separate traffic. The instances .3 and .4 share a directory, and .5 shares only their host name.
add_group() { netlab_ksctl 1 group add "$@" > "$NETLAB_DIR/enrol.log" 2>&1; }
instance() { # DIRECTORY HOST GROUP [SED_SCRIPT]
    local conf=$NETLAB_DIR/$1/$2.conf
    mkdir -p "$NETLAB_DIR/$1" && netlab_in gm1 ip address add "10.1.13.$2/24" dev wan0 &&
        enrol "$(netlab_ksctl 1 enrol token "$3" "10.1.13.$2")" --backend none &&
        sed -i "s#/run/quorate/gm-agent.sock#$NETLAB_DIR/instance$2.sock#; ${4:-}" "$conf" &&
        netlab_start "instance$2" gm1 "$NETLAB_BIN/gm-agent" -c "$conf"
}
has_reported() { netlab_api 1 "/v1/branches/10.1.13.$1" | json_test '.status.host_name != null'; }
check "a group is added" add_group RED --protect 172.16.0.0/12 --identity 7
check "with a reserve of 12 hours" has_new_timers netlab_api 1 /v1/groups/RED
check "an overlapping ACL is refused" eval '! add_group BLUE --protect 172.17.0.0/16 && says "overlaps that of group RED"'
check "unless it is confirmed" add_group BLUE --protect 172.17.0.0/16 --identity 8 --yes
check "an existing group is not replaced" eval '! add_group BLUE --protect 10.0.0.0/8 --yes && says "already exists"'
require "a router enrols in both groups" eval 'instance first 3 RED && instance first 4 BLUE && instance second 5 BLUE'
require "another names a group that it was not enrolled for" instance third 6 RED 's/identity = 7;/identity = 8;/'
check "it is refused" netlab_wait 20 grep -q '10.1.13.6.*enrolled for another group' "$NETLAB_DIR/ksd1.log"
for n in 3 4 5; do require "instance $n reports" netlab_wait 30 has_reported $n; done
netlab_ksctl 1 branch remove 10.1.13.3 > "$NETLAB_DIR/removal" 2>&1
check "a removal ends both memberships" json_test '[.members[].identity] == ["10.1.13.5"]' < <(netlab_api 1 /v1/groups/BLUE/members)
check "and says so" grep -q '10.1.13.4 was enrolled on the same router' "$NETLAB_DIR/removal"
check "a member with the same host name is only named" grep -Pzq 'may still have access as:\n  10.1.13.5\n$' "$NETLAB_DIR/removal"
for n in 3 4 5 6; do netlab_stop instance$n; done

# An import that also writes the enrolment commands.
cd "$NETLAB_DIR" || exit 1
printf '%s\n' identity,groups,site '10.2.0.1,G1,"=1+1;=2+2"' 10.2.0.2,G1,007 '10.2.0.3,G1,"Köln, ""Nord"""' 10.2.9.9,G1,removed \
    shop.example.net,G1,certificate > branches.csv
for n in {1..20}; do echo "10.2.1.$n,G1,Mar $n"; done >> branches.csv
netlab_ksctl 1 branch add 10.2.9.9 --group G1 > /dev/null
netlab_ksctl 1 branch remove 10.2.9.9 > /dev/null
import=(branch add --csv branches.csv --enrol-commands commands.csv)
imports() { netlab_ksctl 1 "${import[@]}" "$@" >> import.log 2>&1; }
does_not() { ! "$@"; }
rows() { python3 -c 'import csv, json; print(json.dumps(list(csv.DictReader(open("commands.csv", encoding="utf-8-sig")))))' | json_test "$1" > /dev/null; }
fills_the_disk() { (trap '' XFSZ && ulimit -f 1 && netlab_ksctl 1 "${import[@]}" 2>&1) | grep 'repeat the command with --append'; }
check "a dry run succeeds" imports --dry-run
check "and leaves no file" test ! -e commands.csv
check "a full disk stops the import's commands" fills_the_disk
check "and leaves complete rows" rows 'length >= 3 and length < 23 and all(.command | endswith(" --start"))'
cp commands.csv first.csv
check "the file is not overwritten" does_not imports
check "or changed" cmp commands.csv first.csv
check "--append completes it" imports --append
check "and keeps the earlier rows" cmp -n "$(stat -c %s first.csv)" commands.csv first.csv
check "each branch that awaits enrolment has one row" rows 'length == 23 and (map(.identity) | unique | length == 23 and all(startswith("10.2.")))'
check "text stays text" rows '[.[:4][].site] == ["\u0027=1+1;\u0027=2+2", "\u0027007", "Köln, \"Nord\"", "\u0027Mar 1"]'
check "only the owner can read it" [ "$(stat -c %a commands.csv)" = 600 ]
check "the removed branch stays removed" grep -q '^10.2.9.9 ' <(netlab_ksctl 1 branch list --removed)
netlab_in gm2 ip address add 10.2.0.1/32 dev wan0
first_token=$(grep -om 1 'qe1[0-9a-f.]*' commands.csv)
check "a token from before the interruption works" \
    netlab_in gm2 "$NETLAB_BIN/gm-agent" -c "$PWD/imported.conf" enrol --server 10.1.11.2 --token "$first_token"
sed -i 's/ exempt_routing = true;//; s/^datapath = {/& exempt_routing = false;/' imported.conf
netlab_in gm2 ip address add 10.2.0.2/32 dev wan0
check "a branch that encrypts its routing sessions enrols again" netlab_in gm2 "$NETLAB_BIN/gm-agent" -c "$PWD/imported.conf" \
    enrol --server 10.1.11.2 --token "$(grep -o 'qe1[0-9a-f.]*' commands.csv | sed -n 2p)" --force
check "and keeps that setting" grep -q 'exempt_routing = false' imported.conf
cd "$root" || exit 1
e2e_end
