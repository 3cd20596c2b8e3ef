#!/usr/bin/env bash
# Members with certificates beside one with a pre-shared key. The authority and its revocation list are given to one key server and
# count at all three; whoever is of another authority, expired, revoked or somebody else is refused, with the reason in the log.
# Checks "Revoked means out" (docs/security/model.md): a barred certificate is rejected under all its names.
set -u
E2E=qce
. "$(dirname "$0")/../../lib/e2e.sh"
command -v openssl > /dev/null || skip "openssl is not installed"
pki=$NETLAB_DIR/pki
mkdir -p "$pki"

# pki_ca NAME: an authority that signs for itself, with a register of what it issued.
pki_ca() {
    local dir=$pki/$1
    mkdir -p "$dir"
    : > "$dir/index.txt"
    echo 1000 > "$dir/serial"
    echo 01 > "$dir/crlnumber"
    cat > "$dir/ca.cnf" <<CNF
[ca]
default_ca = here
[here]
dir = $dir
database = $dir/index.txt
serial = $dir/serial
crlnumber = $dir/crlnumber
new_certs_dir = $dir
certificate = $dir/ca.pem
private_key = $dir/ca.key
default_md = sha256
default_days = 30
default_crl_days = 30
unique_subject = no
policy = any
copy_extensions = copy
x509_extensions = leaf
[any]
commonName = supplied
[leaf]
basicConstraints = CA:FALSE
keyUsage = digitalSignature
CNF
    openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj "/CN=$1 authority" -keyout "$dir/ca.key" -out "$dir/ca.pem" \
        -addext keyUsage=critical,keyCertSign,cRLSign >> "$pki/openssl.out" 2>&1
}
# pki_cert CA NAME SUBJECTALTNAME [OPTIONS of openssl ca]: NAME.pem and NAME.key.
pki_cert() {
    local ca=$1 name=$2 san=$3
    shift 3
    openssl req -new -newkey rsa:2048 -nodes -subj "/CN=$name" -addext "subjectAltName=$san" -keyout "$pki/$name.key" \
        -out "$pki/$name.csr" >> "$pki/openssl.out" 2>&1 &&
        openssl ca -batch -notext -config "$pki/$ca/ca.cnf" -in "$pki/$name.csr" -out "$pki/$name.pem" "$@" >> "$pki/openssl.out" 2>&1 &&
        chmod 600 "$pki/$name.key"
}
pki_crl() { openssl ca -gencrl -config "$pki/$1/ca.cnf" -out "$pki/$1.crl" >> "$pki/openssl.out" 2>&1; }
pki_all() {
    pki_ca company && pki_ca foreign && pki_crl company &&
        pki_cert company ks1 IP:10.1.11.2 && pki_cert company ks2 IP:10.1.12.2 && pki_cert company ks3 IP:10.1.21.2 &&
        pki_cert company branch IP:10.1.13.2 && pki_cert company renewed IP:10.1.13.2 && pki_cert foreign stranger IP:10.1.13.2 &&
        pki_cert company expired IP:10.1.13.2 -startdate 20200101000000Z -enddate 20200201000000Z &&
        pki_cert company somebody DNS:somebody.example && pki_cert company twice IP:10.1.13.2,DNS:branch.example
}

# gm1 has no pre-shared key: it shows the certificate of that name, first to the second key server. From another address, if one is given.
gm1_with() {
    netlab_stop gm1
    netlab_gm_conf 1 10.1.12.2 10.1.21.2 10.1.11.2
    [ $# = 1 ] || sed -i "s/^local = .*/local = { address = \"$2\"; port = 848; };/" "$NETLAB_DIR/gm1.conf"
    sed -i '/^psk_file/d' "$NETLAB_DIR/gm1.conf"
    cat >> "$NETLAB_DIR/gm1.conf" <<CONF
certificate = "$pki/$1.pem";
private_key = "$pki/$1.key";
trust_anchors = ( "$pki/company/ca.pem" );
CONF
    netlab_start_gm 1
}
# refused NAME PATTERN [ADDRESS]: with that certificate the member gets nothing, and the second key server says why.
refused() {
    local before
    before=$(e2e_log_count ksd2 "$2")
    gm1_with "$1" "${@:3}"
    netlab_wait 15 e2e_log_at_least ksd2 "$2" $((before + 1)) && netlab_wait 5 unregistered
}
unregistered() {
    "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" show crypto gdoi | grep 'Registration status' | grep -qv ': Registered'
}
reload() { kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"; }
anchors_at() { netlab_api "$1" /v1/trust-anchors | json_test ".trust_anchors | length == $2"; }
revoked_at() { netlab_api "$1" /v1/trust-anchors | json_test ".trust_anchors[0].crl.revoked == $2"; }
ping_through() { netlab_in h1 ping -q -c 3 -i 0.05 -W 2 192.168.14.10 > /dev/null; }

require "certificates by openssl" pki_all
netlab_up 2 3
netlab_psk > /dev/null
NETLAB_IKE="certificate = \"$pki/ks%N.pem\"; private_key = \"$pki/ks%N.key\";"
require "three key servers form one cluster" netlab_cluster 3
echo "trust_anchors = ( { name = \"company\"; file = \"$pki/company/ca.pem\"; crl_file = \"$pki/company.crl\"; } );" >> "$NETLAB_DIR/ksd1.conf"
reload
for n in 1 2 3; do check "the authority, given to ks1, is known to ks$n" netlab_wait 10 anchors_at $n 1; done

gm1_with branch
netlab_gm_conf 2 10.1.11.2 10.1.12.2 10.1.21.2
netlab_start_gm 2
check "gm1 registers at ks2 by certificate" netlab_wait 20 netlab_registered 1
check "gm2 registers at ks1 by pre-shared key" netlab_wait 20 netlab_registered 2
check "gm1's was taken by ks2" grep -q 'IKMP_SA_UP.*10\.1\.13\.2' "$NETLAB_DIR/ksd2.log"
require "hosts behind them answer each other" netlab_wait 10 ping_through

check "a certificate of a foreign authority is refused" refused stranger 'IKMP_INVAL_CERT.*10\.1\.13\.2.*trusted CA'
check "an expired one is refused" refused expired 'IKMP_INVAL_CERT.*10\.1\.13\.2.*expired'
check "one of somebody who is no member is refused" refused somebody 'UNAUTHORIZED_IDENTITY.*somebody\.example'

# The member sends only its own certificate, and does not know the intermediate CA.
pki_intermediate() {
    pki_ca issuing && openssl x509 -in "$pki/issuing/ca.pem" -CA "$pki/company/ca.pem" -CAkey "$pki/company/ca.key" -clrext \
        -extfile <(echo basicConstraints=CA:TRUE) -out "$pki/issuing.pem" && pki_cert issuing bare IP:10.1.13.2
}
check_names_issuer() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" -t 2>&1 | grep 'OWN_CERT_INVALID.*CN=issuing authority'; }
exports_both() { [ "$(netlab_ksctl 2 policy export | grep -o 'BEGIN CERTIFICATE' | wc -l)" = 2 ]; }
require "an intermediate CA issues a certificate" pki_intermediate
check "the server names the missing intermediate CA" refused bare 'IKMP_INVAL_CERT.*missing intermediate.*CN=issuing authority'
check "gm-agent -t names it too" check_names_issuer
cat "$pki/issuing.pem" >> "$pki/company/ca.pem"
reload
check "once it is in the anchor's file on ks1, ks2 exports it" netlab_wait 10 exports_both
gm1_with bare
check "and admits the member" netlab_wait 20 netlab_registered 1

# It is a member as 10.1.13.2, put out, and comes back from elsewhere as what else stands in its certificate.
ip -n "$(netlab_ns gm1)" addr add 10.1.13.3/24 dev wan0
sed -i 's|members = \[|members = [ "branch.example",|' "$NETLAB_DIR/ksd1.conf"
reload
listed() { netlab_api 2 /v1/policy | grep -q 'branch\.example'; }
check "the group lists a name, too" netlab_wait 10 listed
gm1_with twice 10.1.13.3
check "a certificate with two names registers by the second" netlab_wait 20 netlab_registered 1
gm1_with twice
check "and by the first" netlab_wait 20 netlab_registered 1
netlab_ksctl 3 members remove G1 10.1.13.2
check "it is put out" refused twice 'KS_GM_BARRED: GM 10\.1\.13\.2'
check "and its second name with it" refused twice 'KS_GM_BARRED: GM branch\.example' 10.1.13.3
netlab_ksctl 3 members admit G1 10.1.13.2
gm1_with twice 10.1.13.3
check "until it is admitted" netlab_wait 20 netlab_registered 1
remove_by_address() {
    curl -fsS --unix-socket "$NETLAB_DIR/ks3.data/ksd.sock" --json '{}' http://localhost/v1/groups/G1/members/10.1.13.3/remove |
        json_test '.removed == "branch.example"'
}
check "the API finds it by an address that is not in its certificate" netlab_wait 10 netlab_api 3 /v1/groups/G1/members/10.1.13.3
check "and removes it by that address" remove_by_address
check "so that it gets no keys" refused twice 'KS_GM_BARRED: GM branch\.example' 10.1.13.3
netlab_ksctl 3 members admit G1 branch.example

openssl ca -config "$pki/company/ca.cnf" -revoke "$pki/branch.pem" >> "$pki/openssl.out" 2>&1
gm1_with branch
check "its owner is back before it is revoked" netlab_wait 20 netlab_registered 1
pki_crl company
check "the new revocation list, given to ks1, is known to ks2" netlab_wait 10 revoked_at 2 1
put_out() { grep -q 'KS_GM_CERT_REVOKED: GM 10\.1\.13\.2' "$NETLAB_DIR"/ksd*.log; }
check "who was let in by it is put out of the group" netlab_wait 10 put_out
check "a revoked one is refused" refused branch 'IKMP_INVAL_CERT.*10\.1\.13\.2.*revoked'

netlab_stop ksd1 KILL
check "the primary is killed, another one takes over" netlab_wait 15 netlab_is_primary 2
gm1_with renewed
check "a renewed certificate is taken by those that are left" netlab_wait 20 netlab_registered 1
check "hosts answer each other again" netlab_wait 10 ping_through
netlab_ksctl 2 show crypto pki trustpoints
netlab_ksctl 3 show crypto pki certificates

netlab_stop ksd3 KILL
in_minority() { netlab_api 2 /readyz | json_test '.reason | startswith("minority")'; }
check "a server without a quorum says so" netlab_wait 15 in_minority
gm1_with renewed
check "and believes the committed authority" netlab_wait 20 netlab_registered 1
check "but none that its list revokes" refused branch 'IKMP_INVAL_CERT.*10\.1\.13\.2.*revoked'
check "no private key in any answer or log" bash -c "! grep -l 'PRIVATE KEY' $NETLAB_DIR/*.log"
e2e_end
