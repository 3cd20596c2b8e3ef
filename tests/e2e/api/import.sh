#!/usr/bin/env bash
# An imported key server configuration runs in ksd, and its printed router stanza, imported again, joins the group.
set -u
E2E=qim
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
samples=$root/tests/unit/ios/samples
PATH=$NETLAB_BIN:$PATH
cd "$NETLAB_DIR" || exit 1

imports() { ksctl policy import "${@:2}" > import.txt 2>&1; [ $? = "$1" ] || { cat import.txt; return 1; }; }
received_rekey() { grep -q GM_RECV_REKEY gm1.log; }

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=ca -keyout ca.key -outform DER -out ca.der 2> /dev/null
{
    sed 's/198.51.100.0/10.1.13.0/' "$samples/exceptions.cfg"
    printf '%s\n' 'crypto isakmp policy 9' 'encr aes' 'group 5' 'crypto pki trustpoint CA' 'revocation-check none' \
        'crypto pki certificate chain CA' 'certificate ca 01'
    od -An -v -tx1 ca.der | tr -d ' ' | tr a-f A-F
    printf 'quit\nend\n'
} > ks.cfg
check "errors exit with status 2" imports 2 "$samples/broken.cfg" --out server
check "open decisions exit with status 1" imports 1 ks.cfg --out server --accept replay
check "no policy is written until then" [ ! -e server/policy.conf ]
require "accepted decisions complete the import" imports 0 ks.cfg --out server --accept replay,local-acl
check "the secret is private" [ "$(stat -c %a server/secrets/*)" = 600 ]
check "the secret appears in no other file" [ "$(grep -rl example-only server import.txt)" = server/secrets/10.1.13.0_24 ]
check "the CA certificate is extracted" cmp ca.der server/CA.crt
check "a finished import is not overwritten" imports 2 "$samples/plain.cfg" --out server

netlab_up 1 1
netlab_psk > /dev/null
netlab_ksd_conf 1
sed -i '/^\(ike\|psk\|groups\) = /,$d' ksd1.conf
cat server/node.conf >> ksd1.conf
e2e_start_ksd
require "ksd starts with node.conf" e2e_ready
require "the policy is applied" netlab_ksctl 1 policy apply server/policy.conf
netlab_ksctl 1 policy router-config CORE --for ios --member 10.1.13.2 --interface Gi0/1 --fail-close > router.cfg
check "the stanza has all four denies" [ "$(grep -c '^ deny' router.cfg)" = 4 ]
sed -i 's/key <secret>/key example-only/' router.cfg
require "the stanza imports as a member" imports 0 router.cfg --out member
(umask 077; sed "s|/run/quorate|$NETLAB_DIR|" member/CORE/gm-agent.conf > gm1.conf)
netlab_start_gm 1
check "that member registers" netlab_wait 30 netlab_registered 1
netlab_ksctl 1 rekey CORE > /dev/null
check "it receives a rekey" netlab_wait 30 received_rekey
e2e_end
