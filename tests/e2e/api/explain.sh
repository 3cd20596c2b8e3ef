#!/usr/bin/env bash
# What 'explain' shows beyond the mistakes of mistakes.sh: symptoms that do not change a branch's health, and faults of the key servers.
# Also covers event traces, debug logging and hooks.
# Checks "Protection of secrets" (docs/security/model.md): logs and traces contain no pre-shared key.
set -u
E2E=qex
NETLAB_QUICK=1 # a key that a rekey brings is in use after a second
. "$(dirname "$0")/../../lib/e2e.sh"

gm() { netlab_in "gm$1" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" "${@:2}"; }
filter() { netlab_in wan nft "$@"; }
said() { # WHERE MARK PATTERN: gm1, or ks and a member's address, has a step with that mark whose answer has the pattern
    if [ "${1#gm}" != "$1" ]; then gm "${1#gm}" explain; else netlab_ksctl 1 explain gm "$1"; fi > "$NETLAB_DIR/explain.$1" 2>&1
    grep -Eq " $2 +$3" "$NETLAB_DIR/explain.$1"
}
names() { # WHERE PATTERN [MARK]: within 10 s; a member watches for three
    local within=10
    [ "${1#gm}" = "$1" ] || within=7
    e2e_within $within said "$1" "${3:-[?]}" ".*$2" || { cat "$NETLAB_DIR/explain.$1"; return 1; }
}

# asks WHERE PATTERN begins that, as members watch for three seconds and can do so side by side; told WHERE has its end.
declare -A asked
asks() { names "$@" & asked[$1]=$!; }
told() { wait "${asked[$1]}"; }
restart_gm() { netlab_stop "gm$1"; forget_keys "gm$1"; netlab_start_gm "$1"; }
traced() { gm 2 show monitor event-trace gdoi rekey "${@:2}" | grep -q "$1"; }

netlab_up 3 3
netlab_psk > /dev/null
require "three key servers form one cluster" netlab_cluster 3
for n in 1 2 3; do netlab_gm_conf $n 10.1.11.2; done
for n in 1 2 3; do netlab_start_gm $n; done
for n in 1 2; do check "gm$n is registered" netlab_wait 30 netlab_registered $n; done
require "gm3 is registered" netlab_wait 30 netlab_registered 3
filter 'add table ip lab; add chain ip lab way { type filter hook forward priority 0; }'
filter 'add chain ip lab answers { type filter hook forward priority 1; }'

# A rekey that gm2 has and gm1 has not; it comes into use while gm1 looks for ESP.
check "debugging is switched on" bash -c "ip netns exec $NETLAB-ks1 $NETLAB_BIN/ksctl debug crypto gdoi ks rekey detail | grep -q 'Key Server Rekey Debug level: (Detail'"
# UDP header of 8 octets, exchange type behind 18: a rekey is 33, its acknowledgement 35
filter add rule ip lab answers ip saddr 10.1.15.2 udp dport 848 @th,208,8 35 drop
filter add rule ip lab way ip daddr 10.1.13.2 udp dport 848 drop
filter add rule ip lab way ip protocol 50 drop
netlab_start ping h1 ping -q -i 0.2 192.168.14.10
check "a rekey" netlab_ksctl 1 rekey G1
check "dropped ESP shows before it affects the health" names gm1 'ESP packets sent in 3 s'
# In one step: a repeat of the rekey would slip through between two.
filter 'flush chain ip lab way; add rule ip lab way ip daddr 10.1.13.2 udp dport 848 drop'
asks gm3 'keeps retransmitting rekey 1 .[0-9]+ times'
check "packets under a key that is not here" names gm1 '192.168.1[45].10? is sending with an unknown SPI'
check "acknowledgements that are blocked" told gm3
filter 'flush chain ip lab way; add rule ip lab way ip daddr 10.1.13.2 udp dport 848 @th,208,8 33 drop'
check "rekeys that are blocked" names gm1 'rekey 1 did not arrive'
check "the other member has it in its traces" traced 'REKEY_RCVD: From 10.1.11.2 to 10.1.14.2 with seq no 1'
check "its answer is debugged" grep -q 'GDOI-7-DEBUG: GDOI:REKEY:(10.1.14.2) ACK_RCVD: seq no 1: good' "$NETLAB_DIR/ksd1.log"

sed -i 's|^datapath = {|& deny = ( { src = "192.168.0.0/16"; dst = "192.168.0.0/16"; } );|' "$NETLAB_DIR/gm1.conf"
restart_gm 1
check "cleartext from a site with a wrong deny entry" names gm2 'packets from 192.168.13.10 to 192.168.14.10 arrive in cleartext'

# Killed, not stopped.
kill -9 "$(cat "$NETLAB_DIR/gm2.pid")"
check "traces outlive the agent" traced ACK_SENT all detail

# A hook for refused registrations, and unreachable key servers.
cat > "$NETLAB_DIR/hooks.conf" <<CONF
socket = "$NETLAB_DIR/hooks.sock";
hooks = ( { name = "refused"; pattern = "GM_REGISTRATION_FAILED.*INVALID-ID"; command = [ "/usr/bin/env" ]; } );
CONF
chmod 600 "$NETLAB_DIR/hooks.conf"
netlab_start hooks gm3 "$NETLAB_BIN/quorate-hooks" -c "$NETLAB_DIR/hooks.conf"
netlab_wait 10 test -S "$NETLAB_DIR/hooks.sock"
echo "log = { hooks = \"$NETLAB_DIR/hooks.sock\"; };" >> "$NETLAB_DIR/gm3.conf"
sed -i 's/identity = 3333/identity = 3334/; $ a request_timeout_s = 2;' "$NETLAB_DIR/gm3.conf"
cut_off() { filter add rule ip lab way ip saddr 10.1.11.2 ip daddr "$1" drop && filter add rule ip lab way ip saddr "$1" ip daddr 10.1.11.2 drop; }
cut_off 10.1.21.2
restart_gm 3
check "a member is refused repeatedly" netlab_wait 30 e2e_log_at_least gm3 'GM_REGISTRATION_FAILED.*INVALID-ID' 2
check "a hook ran for that line, with its fields" netlab_wait 10 grep -qx 'QUORATE_EVENT=GM_REGISTRATION_FAILED' "$NETLAB_DIR/hooks.log"
check "once, though the member tries on" [ "$(grep -c '^QUORATE_HOOK=' "$NETLAB_DIR/hooks.log")" = 1 ]

check "a key server that is cut off" names 10.1.13.2 'key server 10.1.21.2 is unreachable'
cut_off 10.1.12.2
check "two of them" names 10.1.13.2 'no quorum: minority'

# The signing key is in every key server, sealed under the node key of each.
netlab_stop ksd1
od -An -v -N32 -tx1 /dev/urandom | tr -d ' \n' > "$NETLAB_DIR/ks1.key"
netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
check "a signing key that nothing opens any more: ksd does not run" e2e_direct 1 names 10.1.13.2 'ksd is not responding' FAILS
check "and its log says what it lacks" netlab_wait 10 e2e_log_at_least ksd1 'NODE_KEY_FAILED: .* cannot decrypt data.key' 1
check "no secret in logs and traces" bash -c "! grep -aF \"\$(cat $NETLAB_DIR/psk)\" $NETLAB_DIR/*.log $NETLAB_DIR/*.traces $NETLAB_DIR/ks1.data/event-traces"
e2e_end
