#!/usr/bin/env bash
# Status names a key that outlasts a certificate, a CA without a CRL, certificates that expire soon, and a new branch that is refused.
set -u
E2E=qch
. "$(dirname "$0")/../../lib/e2e.sh"
cd "$NETLAB_DIR" || exit 1
umask 077
address=10.1.14.2 is_ca=basicConstraints=critical,CA:TRUE

stamp() { date -u -d "$1" +%Y%m%d%H%M%SZ; }
ca() { touch "$1.index" && CA=$1 openssl ca -batch -config ca.cnf -cert "$1.crt" -keyfile "$1.key" "${@:2}" 2>> openssl.out; }
issue() { # FILE ISSUER NAME EXTENSION [FROM [UNTIL]]: a renewal keeps the key.
    local options=(-startdate "$(stamp "${5:--1 hour}")" -enddate "$(stamp "${6:-400 days}")")
    [ "$1" != "$2" ] || options+=(-selfsign)
    [ -e "$1.key" ] || openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out "$1.key"
    openssl req -new -key "$1.key" -subj "/CN=$3" -out csr &&
        ca "$2" -notext -in csr -out "$1.crt" -extfile <(echo "$4") "${options[@]}" && cat "$1.crt" "$2.crt" > "$1.pem"
}
publish() { ca "$1" -gencrl -out "$1.crl" "${@:2}"; }
ctl() { netlab_ksctl 1 "$@" 2>&1; }
patch() {
    curl -sS --fail-with-body --unix-socket ks1.data/ksd.sock -X PATCH -H 'Content-Type: application/json' -d @- "http://localhost/v1/policy${1:-}"
}
trust() { # 'CERTIFICATE...' 'CRL...' [QUERY]
    jq -n --arg certificate "$(xargs cat <<< "$1")" --arg crl "$(xargs -r cat <<< "$2")" \
        '{trust_anchors: {ca: ({$certificate, $crl} | del(.[] | select(. == "")))}}' | patch "${3:-}"
}
start_with() { # SETTINGS [SED_COMMAND]
    netlab_stop gm2
    netlab_gm_conf 2 10.1.11.2
    sed -i "s|^psk_file.*|$1|; ${2:-}" gm2.conf
    netlab_start_gm 2
}
registers() { start_with "$1" && netlab_wait 20 netlab_registered 2; }
certificate() { echo "certificate = \"$PWD/$1.pem\"; private_key = \"$PWD/$1.key\"; trust_anchors = \"$PWD/root.crt\";"; }
uses() { registers "$(certificate "$1")"; }
key="psk_file = \"$PWD/enrolled.conf.psk\";"
enrols() {
    netlab_in gm2 "$NETLAB_BIN/gm-agent" enrol -c "$PWD/enrolled.conf" --force --server 10.1.11.2 \
        --token "$(netlab_ksctl 1 enrol token G1 $address)" && registers "$key"
}
health() { netlab_in ks1 curl -sS http://127.0.0.1:8480/v1/health; }
problems() { health | jq -c '[.problems[] | select(.scope == "group") | "\(.cause) \(.examples[0] | "\(.address) \(.detail)")"]'; }
has_only() { problems | json_test "length == 1 and (.[0] | test(\"^$1 $address .*$2\"))"; }
reports() { netlab_wait 10 has_only "$@" || { problems && false; }; } # CAUSE TEXT
is_quiet() { same_value "$(problems)" '[]'; }
says() { "${@:2}" | grep -- "$1"; }
lacks_cause() { health | json_test "all(.problems[]; .cause != \"$1\")"; }
lacks_note() { health | json_test "all(.warnings[]; .code != \"$1\")"; }
is_settled() { netlab_api 1 /v1/evictions | json_test '.evictions[0].state == "done"'; }
warning="$address can still register with the pre-shared key"

# shellcheck disable=SC2016 # OpenSSL expands the variable.
printf '%s\n' '[ca]' default_ca=c '[c]' 'database=$ENV::CA.index' rand_serial=yes crlnumber=number new_certs_dir=. default_md=sha256 \
    default_crl_days=7 unique_subject=no policy=p '[p]' commonName=supplied '[deltas]' freshestCRL=URI:http://ca.example/+.crl > ca.cnf
echo 01 > number
issue root root Root $is_ca
issue server root ks1 subjectAltName=IP:10.1.11.2
for name in first second; do issue $name root gm2 subjectAltName=IP:$address; done
issue named root gm2 subjectAltName=DNS:gm2.example.net
netlab_up 2 1
netlab_psk > /dev/null
NETLAB_IKE="certificate = \"$PWD/server.crt\"; private_key = \"$PWD/server.key\";"
require "a key server runs" netlab_cluster 1
require "it trusts the CA" trust root.crt ''
require "and admits a name" patch <<< '{"groups": {"G1": {"members": ["10.1.0.0/16", "gm2.example.net"]}}}'
netlab_gm_conf 1 10.1.11.2
netlab_start_gm 1

require "a router registers with a certificate" uses first
check "neither a shared key nor the lack of any CRL raises an alarm" is_quiet
require "the router enrols" enrols
require "and moves to the certificate" uses first
check "status names its key" reports second-credential 'enrol revoke'
ca root -revoke first.crt
publish root
check "so does the dry run of a revocation" says "$warning" trust root.crt root.crl '?dry_run=true'
check "and its reply" says "$warning" trust root.crt root.crl
check "and the log" netlab_wait 5 grep "KS_GM_SECOND_CREDENTIAL.*$warning" ksd1.log
check "and the eviction status" says "$warning" netlab_api 1 /v1/evictions
netlab_stop ksd1
e2e_start_ksd
require "the server restarts" e2e_ready
check "the router returns with its key" registers "$key"
check "status still names it" reports second-credential ''
check "the router enrols again" enrols
check "a new key raises no alarm" is_quiet

require "it moves to another certificate" uses second
require "the keys are replaced" netlab_wait 40 is_settled
e2e_ping_start move h2 60 30 -i 0.05 192.168.13.10
check "its key is retired" ctl enrol revoke $address
check "without losing traffic" e2e_ping_lost_none move 60
check "which ends the alarm" is_quiet
start_with "$key"
check "the key is refused" netlab_wait 10 grep "IKMP_.*$address.*pre-shared key" ksd1.log

require "the router enrols again" enrols
require "and presents a name in its certificate" uses named
check "removing the address says that the name keeps its access" says 'gm2.example.net registers from this address' ctl branch remove $address
require "the router enrols once more" enrols
require "and presents that name again" uses named
check "status names the key of its address" reports second-credential ''
check "so does the removal of the name" says "$warning" ctl branch remove gm2.example.net
check "and waiting for it fails" says 'still admits it' ctl branch remove gm2.example.net --wait
require "the address is provisioned" ctl branch add $address --group G1 --replace
check "changing its credential succeeds" ctl branch add $address --group G1 --credential certificate --replace
check "the branch registers with its certificate" uses second
check "and its key is gone" is_quiet

issue short root gm2 subjectAltName=IP:$address '-16 hours' '8 hours'
require "it has a short-lived certificate" uses short
check "which raises no alarm" is_quiet
issue due root gm2 subjectAltName=IP:$address '-345 days' '20 days'
require "it has a certificate with 20 days left" uses due
check "status has the date" reports member-certificate-expires 'expires at 2'

issue old root Issuing $is_ca '-900 days' '20 days'
issue leaf old gm2 subjectAltName=IP:$address '-1 hour' '8 hours'
require "it sends an intermediate CA" uses leaf
check "whose CRL is missing" says revocation-unknown problems
check "and which expires soon" says ca-expires problems
issue old root Issuing $is_ca '-1 day' '100 days'
issue new root Issuing $is_ca
issue unused root Unused $is_ca '-900 days' '2 days'
chain='root.crt old.crt new.crt unused.crt'
require "the server gets the renewed CA, and an unused one that expires" trust "$chain" root.crl
check "only the CRL is still missing" reports revocation-unknown 'no CRL.*CN=Issuing'
publish new
require "a newer key of the CA has a CRL" trust "$chain" 'root.crl new.crl'
check "which is a note" says crl-of-newer-key health
publish old -crl_lastupdate "$(stamp '-9 days')" -crl_nextupdate "$(stamp '-2 days')"
require "the old key has an empty CRL" trust "$chain" 'root.crl old.crl new.crl'
check "whose updates have stopped" reports revocation-unknown expired
check "no CRL points to delta CRLs" lacks_note delta-crl
publish old -crlexts deltas
require "they resume" trust "$chain" 'root.crl old.crl new.crl'
check "which ends the alarm" is_quiet
check "its pointer to delta CRLs is a note" says 'CN=Issuing points to delta CRLs' ctl status
issue root root Root $is_ca '-900 days' '20 days'
require "the trust anchor has 20 days left" trust "$chain" 'root.crl old.crl new.crl'
check "status names it" reports ca-expires 'CN=Root expires at'

issue bath root gm2 subjectAltName=DNS:Bath.example.net
require "a branch is provisioned by its name" ctl branch add bath.example.net --group G1 --site Bath
start_with "$(certificate bath)" 's/identity = [0-9]*/identity = 77/'
check "its site leads to the reason why it cannot register" netlab_wait 40 says 'FAILS.*requested group 77' ctl explain gm Bath
check "status names the branch" says 'unknown-group.*bath.example.net at Bath' ctl status
check "and its entry has that cause" says unknown-group netlab_api 1 /v1/branches/Bath
require "it registers with the right group number" uses bath
check "and is no longer blamed" netlab_wait 10 lacks_cause unknown-group

issue stranger stranger Stranger $is_ca
issue untrusted stranger gm2 subjectAltName=DNS:hull.example.net
issue hull root gm2 subjectAltName=DNS:hull.example.net
require "the address is retired" ctl branch remove $address
require "a replacement is provisioned" ctl branch add hull.example.net --group G1 --site Hull
start_with "$(certificate hull)" 's/identity = [0-9]*/identity = 78/'
check "its failure is reported" netlab_wait 40 says 'FAILS.*requested group 78' ctl explain gm Hull
check "and does not make the address ambiguous" says 'FAILS.*requested group 78' ctl explain gm $address
require "the old branch is removed" ctl branch remove Bath
check "the address then leads to the replacement" says '"identity": "hull' netlab_api 1 /v1/branches/$address
start_with "$(certificate untrusted)"
check "a rejected certificate is not mistaken for the removed router" netlab_wait 40 says "^failed.*phase1.*$address" ctl status
check "and has its own remedy" says 'valid certificate' ctl explain gm $address
e2e_end
