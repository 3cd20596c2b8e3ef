#!/usr/bin/env bash
# A reload takes effect or fails with the reason, and every server's status agrees. For the key server's certificate, a real agent
# is the oracle: the reload must fail exactly if the agent rejects that certificate after a restart of the server.
set -u
E2E=qrl
. "$(dirname "$0")/../../lib/e2e.sh"
cd "$NETLAB_DIR" || exit
umask 077

ctl() { netlab_ksctl "${KS:-1}" "$@" > out 2>&1; }
prints() { grep -Eq -- "$1" out || { cat out; false; }; }
reloads() { ctl reload || { cat out; false; }; }
fails_with() { ! ctl "${@:2}" && prints "$1"; } # REGEX COMMAND...
health() { netlab_api 2 /v1/health | json_test "$1"; }
reports() { netlab_wait 10 health "any(.problems[]; .cause == \"$1\" and (tostring | test(\"$2\")))"; }
lacks() { netlab_wait 10 health "all(.problems[]; .cause != \"$1\") and all(.warnings[]; .code != \"$1\")"; }
notes() { netlab_wait 10 health "any(.warnings[]; .code == \"$1\" and (.text | test(\"$2\")))"; }
revision() { netlab_api 1 /v1/policy | jq .revision; }
lists_site() { netlab_api 1 /v1/policy | json_test "any(.groups[0].members[]; . == \"10.1.14.0/24\") == $1" > /dev/null; }
edit() { # JSON [QUERY [CURL_OPTION...]]
    netlab_in ks1 curl -fs -o /dev/null -X PATCH -H 'Content-Type: application/json' -d "$1" "${@:3}" "http://127.0.0.1:8480/v1/policy/groups/G1${2:-}"
}
restart() { netlab_stop ksd1 && e2e_start_ksd && netlab_wait 30 netlab_voters 1 2 && e2e_ready; }
issue() { # NAME ISSUER EXTENSION...
    local extension options=()
    for extension in "${@:3}"; do options+=(-addext "$extension"); done
    [ -z "$2" ] || options+=(-CA "$2.crt" -CAkey "$2.private")
    openssl req -x509 -config /dev/null -newkey ec -pkeyopt "ec_paramgen_curve:${CURVE:-P-256}" -nodes -keyout "$1.private" -out "$1.crt" \
        -subj "/CN=$1" -days 400 "${options[@]}" 2> /dev/null && cat "$1.crt" ${2:+"$2.crt"} > "$1.pem"
}
publish_crl() { openssl ca -config ca.cnf -gencrl -cert root.crt -keyfile root.private -out new.crl 2> /dev/null && mv new.crl root.crl; }

ca=('basicConstraints=critical,CA:TRUE' 'keyUsage=critical,keyCertSign,cRLSign')
address=subjectAltName=IP:10.1.11.2
issue root '' "${ca[@]}" && issue other '' "${ca[@]}" && issue issuing root "${ca[@]}"
issue ks1 issuing $address && issue ks2 root subjectAltName=IP:10.1.12.2 && issue gm1 root subjectAltName=IP:10.1.13.2
cat root.crt issuing.crt > anchor.pem
printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\ndefault_crl_days=7\n' > ca.cnf
: > index && echo 01 > number && publish_crl
netlab_up 1 2
netlab_psk > /dev/null
NETLAB_IKE="certificate = \"$PWD/ks%N.pem\"; private_key = \"$PWD/ks%N.private\";"
require "two key servers form a cluster" netlab_cluster 2
echo "trust_anchors = ( { name = \"company\"; file = \"$PWD/anchor.pem\"; crl_file = \"$PWD/root.crl\"; } );" >> ksd1.conf
before=$(revision)
require "an edit is accepted" reloads
check "and is committed when the reload returns" different_value "$before" "$(revision)"
check "and is listed" prints 'policy changed: .*company'
cp ksd1.conf template

# ---- Files that are rejected ----
echo 'groups = ( {' >> ksd1.conf
check "a syntax error fails the reload with its line" fails_with 'ksd1.conf:[0-9]+: ' reload
check "and the other server reports it" reports config-rejected ksd1.conf
sed 's/priority = 100/priority = 99/' template > ksd1.conf
check "a corrected file is accepted" reloads
check "with a note about the setting that needs a restart" prints 'restart.*cluster.priority'
check "which status repeats" notes restart-pending cluster.priority
check "while the rejection ends" lacks config-rejected

check "the API changes a setting" edit '{"kek": {"lifetime_s": 90000}}'
sed 's/86400/80000/; s|"10.1.14.0/24", ||' template > ksd1.conf
check "a conflicting file that deletes a site fails the reload" fails_with conflicts reload
check "and appears in status" reports config-rejected conflicts
check "the note ends with the pending change" lacks restart-pending
require "the server restarts" restart
check "and still reports the file" reports config-rejected restarted
cp template ksd1.conf
check "the unedited file is accepted" reloads
check "and resolves the condition" lacks config-rejected

# ---- Old files ----
check "the API withdraws a site" edit '{"members": ["10.1.13.0/24", "10.1.15.0/24"], "kek": {"lifetime_s": 86400}}'
withdrawal=$(revision)
sed 's|"10.1.14.0/24", ||' template > ksd1.conf
check "the file follows" reloads
cp template ksd1.conf
check "an old copy fails the reload" fails_with 'member 10.1.14.0/24' reload
check "and also ksctl policy apply" fails_with 'add --readmit' policy apply template --yes
check "status names the cause" reports config-rejected 'restore access'
check "so the site stays out" lists_site false
echo "revision = $withdrawal;" >> ksd1.conf
check "naming the revision is no consent, and neither is --yes" fails_with 'add --readmit' reload --yes
check "the printed remedy is accepted" ctl reload --readmit
check "and readmits the site" lists_site true

# ---- Edits that overlap a CRL update ----
has_new_revision() { different_value "$before" "$(revision)"; }
update_crl() { before=$(revision) && publish_crl && netlab_wait 10 has_new_revision; }
check "a CRL arrives" update_crl
check "If-Match and a preview stay valid" edit '{"kek": {"lifetime_s": 90000}}' "?previewed=$before" -H "If-Match: \"$before\""
check "but not after another edit" fails_with 'current revision' policy apply template --over "$before"
check "another CRL arrives" update_crl
check "--over stays valid" ctl policy apply template --over "$before"

# ---- Files that automation applies ----
ctl policy export exported
sed 's|"10.1.13.0/24"|&, "10.1.99.0/24"|' exported > extended
check "an export adds a site" ctl policy apply extended
check "deleting it under the same revision is not silently ignored" fails_with 'keep access.*10.1.99.0' policy apply exported
check "another author edits the policy" edit '{"kek": {"lifetime_s": 90000}}'
check "a server without policy sections reloads" netlab_ksctl 2 reload
KS=2 check "and still protects that edit from a file without a base" fails_with 'another author' policy apply template

# ---- The key server's certificate ----
netlab_gm_conf 1 10.1.11.2
sed -i "s|^psk_file.*|certificate = \"$PWD/gm1.pem\"; private_key = \"$PWD/gm1.private\"; trust_anchors = \"$PWD/root.crt\"; learn_servers = false;|" gm1.conf
agent_logs() { netlab_stop gm1 && : > gm1.log && netlab_start_gm 1 && netlab_wait 10 grep -Eq "$1" gm1.log; }
without_intermediate() { issue ks1 issuing $address && cp ks1.crt ks1.pem; }
with_other_curve() { CURVE=P-384 issue ks1 issuing $address; }
rejected() { # REASON COMMAND...
    "${@:2}"
    check "the reload names: $1" fails_with "$1" reload
    check "and the agent still registers" agent_logs GM_REGS_COMPL
    require "a restart installs that certificate" restart
    check "and the agent rejects it" agent_logs 'IKMP_INVAL_CERT|GM_REG.*FAIL'
    [ "$1" = 'key type' ] || check "status names the cause" reports certificate-rejected "$1"
    if [[ $1 = lacks* ]]; then
        "$NETLAB_BIN/ksd" -t -c ksd1.conf > out 2>&1
        check "ksd -t fails" test $? = 2
        check "with the cause" prints "$1"
    fi
    issue ks1 issuing $address
}
issue ks1 issuing $address extendedKeyUsage=serverAuth,ipsecIKE
check "a renewal is accepted" reloads
require "also by the agent" agent_logs GM_REGS_COMPL
rejected 'lacks ipsecIKE' issue ks1 issuing $address extendedKeyUsage=serverAuth,clientAuth
require "a reload repairs the usage" reloads
rejected 'lacks 10.1.11.2' issue ks1 issuing subjectAltName=DNS:ks1.example.net
require "a reload repairs the name" reloads
rejected 'missing intermediate' without_intermediate
require "a reload repairs the chain" reloads
rejected 'not issued by a trusted CA' issue ks1 other $address
issue ks1 other $address extendedKeyUsage=serverAuth,clientAuth
check "a doubtful certificate is not replaced by a worse one" fails_with 'lacks ipsecIKE' reload
issue ks1 issuing $address
require "a reload repairs the issuer" reloads
rejected 'key type' with_other_curve

without_intermediate && rm ks1.data/certificate.met
require "a server starts without an earlier certificate" restart
check "status notes the incomplete chain" notes unusual-certificate intermediate

# An installation of an older release, whose members accept a certificate from a TLS profile under a DNS name.
unusual() { issue ks1 issuing subjectAltName=DNS:ks1.example.net extendedKeyUsage=serverAuth,clientAuth; }
unusual && rm ks1.data/certificate.met
sed -i 's|^servers.*|servers = ( { address = "10.1.11.2"; name = "ks1.example.net"; } ); router_certificates = true;|' gm1.conf
require "a server starts with an unusual certificate" restart
check "status has a note" notes unusual-certificate 'ipsecIKE.*10.1.11.2'
check "but no alarm" lacks certificate-rejected
unusual
check "ksd -t passes its renewal" "$NETLAB_BIN/ksd" -t -c ksd1.conf
check "and so does a reload" reloads
check "and the agent" agent_logs GM_REGS_COMPL
issue ks1 issuing $address
check "a renewal must keep the name that the agent uses" fails_with 'lacks ks1.example.net' reload
unusual

# ---- Without a quorum ----
netlab_stop ksd2
lost_quorum() { netlab_api 1 /v1/health | json_test 'any(.problems[]; .cause == "no-quorum")'; }
require "the quorum is lost" netlab_wait 10 lost_quorum
check "a certificate can still be renewed" reloads
sed -i 's|"10.1.14.0/24", ||' ksd1.conf
check "but an edit of the policy fails" fails_with 'no quorum' reload
e2e_end
