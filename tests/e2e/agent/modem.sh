#!/usr/bin/env bash
# An Internet modem inside the ACL is reported, and the suggested remedy works. A private WAN inside the ACL is not reported.
set -u
E2E=qmo
NETLAB_QUICK=1
. "$(dirname "$0")/../../lib/e2e.sh"
. "$(dirname "$0")/../../lib/wan.sh"
conf=$NETLAB_DIR/gm1.conf

agent() { netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$conf" "$@"; }
at() { netlab_in "$1" ip -batch - <<< "${2//; /$'\n'}"; }
reaches() { netlab_in "$1" ping -q -c 1 -W 1 "$2" > /dev/null 2>&1; }
is_cut_off() { ! reaches "$@"; }
names() { agent "$1" | grep "the ACL covers the modem at $2"; }
is_quiet() { output_lacks modem agent -t; }
has_note() { agent status --json | json_test 'any(.conditions[]; .cause == "modem-in-acl")'; }
readdress() { at gm1 "address flush dev inet0; address add $1 dev inet0; route replace default via $2 dev inet0 onlink ${3:-}"; }

netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1
sed -i 's|policy = (|& { src = "10.0.0.0/8"; dst = "10.0.0.0/8"; },|' "$NETLAB_DIR/ksd1.conf"
e2e_start_ksd
require "the key server is ready" e2e_ready
for n in 1 2; do netlab_gm_conf $n 10.1.11.2; done
wan_sync_ms gm1 600000 # The checks must not depend on the state file, which a busy disk delays.
wan_start gm1 gm1 "$NETLAB_BIN/gm-agent" -c "$conf"
netlab_start_gm 2
require "the sites exchange traffic" netlab_wait 30 reaches h1 192.168.14.10
check "a private WAN inside the ACL is not a modem" is_quiet

netlab_namespace modem
netlab_link modem eth0 192.168.1.1/24 gm1 inet0 192.168.1.2/24
at gm1 'route add 10.1.0.0/16 via 10.1.13.1; route add 192.168.0.0/16 via 10.1.13.1'
readdress 10.9.0.2/30 10.9.0.1 'metric 100'
check "nor is a backup transit link" is_quiet
readdress 10.0.0.2/24 10.0.0.1 'metric 100'
check "a backup modem in 10.0.0.0/8 is named" names -t '10.0.0.1/32 on inet0'
readdress 172.16.0.2/24 192.168.1.1
check "so is a gateway outside the connected network" names -t '192.168.1.1/32 on inet0'
readdress 172.16.0.2/24 172.16.0.1
check "a modem outside the ACL is not" is_quiet

readdress 192.168.1.2/24 192.168.1.1
netlab_in gm1 nft 'table ip nat { chain out { type nat hook postrouting priority 100; oifname inet0 masquerade; }; }'
for node in gm1 h1; do check "$node cannot reach a modem at 192.168.1.1" netlab_wait 10 is_cut_off $node 192.168.1.1; done
for command in -t explain; do check "$command names it" names $command '192.168.1.1/32 on inet0'; done
check "so does the status" netlab_wait 10 has_note

install -m 600 <(sed 's/identity = 3333/identity = 4444/' "$conf") "$NETLAB_DIR/other.conf"
conf=$NETLAB_DIR/other.conf check "-t does not apply the running agent's ACL to another group" is_quiet

entries=$(agent -t | sed -n 's/.*add to datapath.deny: //p')
wan_sync_ms gm1 0
netlab_stop gm1
check "once the agent has stopped, -t uses the stored ACL" names -t '192.168.1.1/32 on inet0'
sed -i "s|^datapath = {|& deny = ( $entries );|" "$conf"
netlab_start_gm 1
check "with the suggested entries, the sites exchange traffic" netlab_wait 30 reaches h1 192.168.14.10
for node in gm1 h1; do check "$node reaches the modem" reaches $node 192.168.1.1; done
check "and -t has no finding" output_lacks 'this router' agent -t
e2e_end
