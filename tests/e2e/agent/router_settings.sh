#!/usr/bin/env bash
# A group set up as for installed routers (SHA-1, certificates without subjectAltName, BGP denies, multicast
# rekeys) turns on encryption under traffic.
set -u
E2E=qrs NETLAB_QUICK=1
. "$(dirname "$0")/../../lib/e2e.sh"
d=$NETLAB_DIR
umask 077

issue() { # NAME SUBJECT EXTENSION
    openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$d/$1.pk" -subj "$2" |
        openssl x509 -req -CA "$d/ca.pem" -CAkey "$d/ca.pk" -days 2 -extfile <(echo "$3") -out "$d/$1.pem"
} 2> /dev/null
says() { local text; text=$("${@:2}" 2>&1); grep -Eq -- "$1" <<< "$text"; }
omits() { local text; text=$("${@:2}" 2>&1) && ! grep -Eq -- "$1" <<< "$text"; }
agent() { "$NETLAB_BIN/gm-agent" -c "$d/gm$1.conf" "${@:2}"; }
explains() { netlab_wait 20 says "$1" netlab_ksctl 1 explain gm 10.1.13.2; }
edit() { netlab_ksctl 1 policy export | sed "$1" > "$d/edit.conf" && netlab_ksctl 1 policy apply "$d/edit.conf" "${@:2}"; }
modes_are() { [ "$(netlab_api 1 /v1/groups/G1/members | jq -r '[.members[].datapath.mode] | join(" ")')" = "$*" ]; }
reaches() { netlab_in h1 ping -q -c 1 -W 1 "192.168.$((12 + $1)).10" > /dev/null; }
cut_off() { ! reaches "$1"; }

netlab_up 3 1 # Site 3 never gets a member.
e2e_one_lan ks1 gm1 gm2
netlab_psk > /dev/null
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$d/ca.pk" -subj /CN=CA -out "$d/ca.pem" 2> /dev/null
issue ks /CN=ks subjectAltName=IP:10.1.11.2
netlab_ksd_conf 1 aes192-sha1
sed -i -e "s|^ike = .*|ike = { certificate = \"$d/ks.pem\"; private_key = \"$d/ks.pk\"; };|" \
    -e 's|hash = "sha256"; ack = "sha256";|hash = "sha1";|; s|retransmit_count = 8|retransmit_count = 1|' \
    -e 's|rekey = {|& transport = "multicast"; address = "232.1.1.1";|' \
    -e 's|members = .*|members = [ "branch1.example.net", "dn:ou=wan2" ]; legacy = true; router_certificates = true; mode = "receive-only";|' \
    -e 's|policy = (|& { action = "deny"; protocol = "tcp"; dst_port = "bgp"; },|' "$d/ksd1.conf"
echo "trust_anchors = ( \"$d/ca.pem\" );" >> "$d/ksd1.conf"
for n in 1 2; do
    issue "gm$n" "/OU=WAN$n/unstructuredName=branch$n.example.net" extendedKeyUsage=serverAuth,clientAuth
    netlab_gm_conf $n 10.1.11.2
    sed -i -e "s|^psk_file.*|certificate = \"$d/gm$n.pem\"; private_key = \"$d/gm$n.pk\"; trust_anchors = \"$d/ca.pem\";|" \
        -e '$a ike = { legacy = true; proposals = [ "aes192-sha1-modp1536" ]; }; retry_first_s = 1; retry_max_s = 2;' "$d/gm$n.conf"
done
e2e_start_ksd
check "the key server is ready" e2e_ready
netlab_start_gm 1
check "explain names the refused proposal and the setting" explains 'aes192-sha1-modp1536.*ike.legacy'
check "so does the log" e2e_log_at_least ksd1 'IKMP_MODE_FAILURE.*aes192-sha1-modp1536.*ike.legacy' 1
sed -i 's|^ike = {|& legacy = true;|' "$d/ksd1.conf"
kill -HUP "$(cat "$d/ksd1.pid")"
check "the agent names the refused transform and the setting" netlab_wait 20 says 'HMAC-SHA-1 needs legacy = true' agent 1 explain
check "so does the key server" explains 'HMAC-SHA-1 needs legacy = true'

netlab_stop gm1
for n in 1 2; do
    echo 'legacy = true;' >> "$d/gm$n.conf"
    netlab_start_gm $n
done
check "members listed by host name and by DN report receive-only" netlab_wait 30 modes_are receive-only receive-only
check "a site without a member is reachable" netlab_wait 5 reaches 3
check "the agent joins 232.1.1.1 for source 10.1.11.2" says '0xe8010101 0x0a010b02' netlab_in gm1 cat /proc/net/mcfilter
check "the server flags SHA-1" says 'Legacy algorithms' netlab_ksctl 1 show crypto gdoi
check "the agent flags SHA-1" says 'Legacy algorithms' agent 1 show crypto gdoi gm
check "health shows no local ACL to a group of agents" omits 'deny tcp' netlab_ksctl 1 show readyz
check "nor does a dry run" omits 'deny tcp' edit '' --dry-run
check "explain shows the mode" explains 'mode is receive-only'

check "the sites reach each other" netlab_wait 5 reaches 2
netlab_start ping h1 ping -i 0.05 192.168.14.10
check "their probes arrive" netlab_wait 60 netlab_ksctl 1 policy mode passive --dry-run
check "passive mode is applied" edit 's/receive-only/passive/'
check "both members report it" netlab_wait 30 modes_are passive passive
check "they now encrypt" cut_off 3
check "the routers profile is applied" edit 's/mode = /profile = "routers"; &/'
check "health shows the local ACL" says 'deny tcp any any eq 179' netlab_ksctl 1 show readyz
check "so does a dry run" says 'deny tcp any any eq 179' edit '' --dry-run
check "its rekey arrives" netlab_wait 30 e2e_log_at_least gm1 SA_TEK_UPDATED 2
check "the agent keeps its deny entry" says 'deny +tcp.*179' agent 1 show crypto gdoi gm acl
check "and its mode" says 'Inbound Optional' agent 1 show crypto gdoi gm
check "the mode is removed and the deny entry changed" edit 's/mode = "passive";//; s/port = 179/port = "ssh"/' --yes
check "both members fetch the mode" netlab_wait 40 modes_are encrypt encrypt
check "and the entry" says 'deny +tcp.*22' agent 1 show crypto gdoi gm acl
check "with one more registration" [ "$(e2e_log_count gm2 GM_REGS_COMPL)" = 2 ]
netlab_stop ping INT
check "no packet was lost" e2e_each_answered ping 20

netlab_stop ksd1
e2e_start_ksd
check "the key server restarts" e2e_ready
check "a list edit is applied" edit 's/branch1.example/branch9.example/'
check "it evicts only the member that is no longer listed" netlab_wait 10 modes_are encrypt
check "router certificates are disabled" edit 's/router_certificates = true;//'
check "that evicts the other" netlab_wait 10 modes_are
e2e_end
