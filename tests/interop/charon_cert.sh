#!/usr/bin/env bash
# Debian's strongSwan (charon) and Quorate prove themselves to each other by certificates, RSA and ECDSA: charon comes to ksd,
# and gm-agent to charon.
set -u
INTEROP=qchc
. "$(dirname "$0")/../lib/interop.sh"
[ -x /usr/lib/ipsec/charon ] || { echo "strongSwan is not installed"; echo "0 passed, 1 failed"; exit 1; }
pki=$NETLAB_DIR/pki
mkdir -p "$pki"

# pki_cert NAME SUBJECTALTNAME KEY...: NAME.pem and NAME.key, by the authority of that name in $by.
by=ca
pki_ca() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj "/O=Interop/CN=Authority" \
        -addext keyUsage=critical,keyCertSign,cRLSign -keyout "$pki/ca.key" -out "$pki/ca.pem" 2>> "$pki/out"
}
pki_cert() {
    local name=$1 san=$2
    shift 2
    openssl req -new -newkey "$@" -nodes -subj "/O=Interop/CN=$name" -keyout "$pki/$name.key" -out "$pki/$name.csr" 2>> "$pki/out" &&
        openssl x509 -req -in "$pki/$name.csr" -CA "$pki/$by.pem" -CAkey "$pki/$by.key" -CAcreateserial -days 30 -out "$pki/$name.pem" \
            -extfile <(printf 'subjectAltName=%s\nkeyUsage=critical,digitalSignature\n' "$san") 2>> "$pki/out"
    chmod 600 "$pki/$name.key"
}
# Certificates so long, with the authority between them and the root, that messages 5 and 6 travel in fragments.
pki_long() {
    openssl req -new -newkey rsa:4096 -nodes -subj "/O=Interop/CN=Middle" -keyout "$pki/middle.key" -out "$pki/middle.csr" 2>> "$pki/out" &&
        openssl x509 -req -in "$pki/middle.csr" -CA "$pki/ca.pem" -CAkey "$pki/ca.key" -CAcreateserial -days 30 -out "$pki/middle.pem" \
            -extfile <(printf 'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign\n') 2>> "$pki/out" || return
    local by=middle
    pki_cert ours-long IP:10.7.0.1 rsa:4096 && pki_cert charon-long IP:10.7.0.2 rsa:4096 && cat "$pki/middle.pem" >> "$pki/ours-long.pem"
}
pki_stranger() {
    openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj "/O=Elsewhere/CN=Stranger" -addext subjectAltName=IP:10.7.0.2 \
        -keyout "$pki/stranger.key" -out "$pki/stranger.pem" 2>> "$pki/out"
}
pki_all() {
    pki_ca && pki_cert charon-rsa IP:10.7.0.2 rsa:2048 && pki_cert ours-rsa IP:10.7.0.1 rsa:2048 &&
        pki_cert charon-ecdsa IP:10.7.0.2 ec -pkeyopt ec_paramgen_curve:P-256 &&
        pki_cert ours-ecdsa IP:10.7.0.1 ec -pkeyopt ec_paramgen_curve:P-256 &&
        pki_cert charon-ecdsa384 IP:10.7.0.2 ec -pkeyopt ec_paramgen_curve:P-384 &&
        pki_cert ours-ecdsa384 IP:10.7.0.1 ec -pkeyopt ec_paramgen_curve:P-384 &&
        pki_cert charon-named DNS:branch.example.net rsa:2048 && pki_stranger && pki_long
}

charon_start() { # CERTIFICATE KIND PROPOSAL start|add
    local d=$NETLAB_DIR
    cat > "$d/strongswan.conf" <<CONF
charon {
  load = aes sha1 sha2 hmac gmp openssl random nonce kdf stroke socket-default kernel-netlink pem pkcs1 pkcs8 x509 pubkey constraints
  install_routes = no
  retransmit_tries = 2
  retransmit_timeout = 2
  plugins { stroke { secrets_file = $d/ipsec.secrets } }
  filelog { log {
    path = $d/charon.log
    default = 1
    ike = 2
    flush_line = yes
  } }
}
CONF
    # charon leaves the non-ESP marker away only when one port is 500: it keeps its own port 500 here.
    cat > "$d/ipsec.conf" <<CONF
ca authority
  cacert=$pki/ca.pem
  auto=add
$(if [ "$1" = charon-long ]; then printf 'ca middle\n  cacert=%s\n  auto=add' "$pki/middle.pem"; fi)
conn c
  keyexchange=ikev1
  authby=pubkey
  left=10.7.0.2
  leftcert=$pki/$1.pem
  leftid=10.7.0.2
  right=10.7.0.1
  rightid=10.7.0.1
  rightikeport=848
  ike=$3!
  esp=aes128-sha256!
  auto=$4
CONF
    echo ": $2 $pki/$1.key" > "$d/ipsec.secrets"
    rm -f "$d/charon.log"
    netlab_start starter client env STRONGSWAN_CONF="$d/strongswan.conf" unshare -m bash -c \
        "mount -t tmpfs tmpfs /run && exec /usr/lib/ipsec/starter --nofork --conf $d/ipsec.conf"
}

gm_start() { # CERTIFICATE PROPOSAL
    cat > "$NETLAB_DIR/gm.conf" <<CONF
group = { name = "G1"; identity = 3333; };
servers = ( "10.7.0.2:500" );
local = { address = "10.7.0.1"; };
certificate = "$pki/$1.pem"; private_key = "$pki/$1.key"; trust_anchors = "$pki/ca.pem";
ike = { proposals = [ "$2" ]; };
datapath = { backend = "none"; };
CONF
    chmod 600 "$NETLAB_DIR/gm.conf"
    rm -f "$NETLAB_DIR/gm.log"
    netlab_start gm server "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm.conf"
}

require "certificates by openssl" pki_all
interop_net
for kind in rsa:RSA:aes256-sha256-modp2048 ecdsa:ECDSA:aes256-sha256-ecp256 ecdsa384:ECDSA:aes256-sha384-ecp384 \
            ecdsa:ECDSA:aes256-sha512-ecp521 rsa:RSA:aes128-sha512-ecp256 long:RSA:aes256-sha256-ecp256; do
    IFS=: read -r key secret proposal <<< "$kind"
    charon_start "charon-$key" "$secret" "$proposal" add
    netlab_wait 10 interop_log_has charon "added configuration 'c'"
    gm_start "ours-$key" "$proposal"
    check "gm-agent and charon prove themselves by $key with $proposal" netlab_wait 20 interop_log_has gm "IKMP_SA_UP.*$secret certificate"
    check "and charon says so" netlab_wait 5 interop_log_has charon 'IKE_SA c\[1\] established'
    netlab_stop gm
    netlab_stop starter
done

# The other way round: charon comes to ksd, which has one certificate at a time.
ksd_with() { # CERTIFICATE PROPOSAL
    interop_ksd "$2" > /dev/null && netlab_stop ksd
    sed -i "/^psk = /d; s|^ike = {|trust_anchors = ( \"$pki/ca.pem\" );\nike = { certificate = \"$pki/$1.pem\"; private_key = \"$pki/$1.key\";|" \
        "$NETLAB_DIR/ksd.conf"
    rm -rf "$NETLAB_DIR/data"
    mkdir "$NETLAB_DIR/data"
    netlab_start ksd server "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd.conf"
    netlab_wait 30 netlab_in server curl -fsS http://127.0.0.1:8480/readyz > /dev/null
}
for kind in rsa:RSA:aes256-sha256-modp2048 ecdsa:ECDSA:aes256-sha512-ecp256 ecdsa384:ECDSA:aes256-sha256-ecp384 \
            long:RSA:aes256-sha256-ecp256; do
    IFS=: read -r key secret proposal <<< "$kind"
    ksd_with "ours-$key" "$proposal"
    charon_start "charon-$key" "$secret" "$proposal" start
    check "charon and ksd prove themselves by $key with $proposal" netlab_wait 20 interop_log_has charon 'IKE_SA c\[1\] established'
    check "and ksd says so" netlab_wait 5 interop_log_has ksd "IKMP_SA_UP.*$secret certificate"
    netlab_stop starter
    netlab_stop ksd
done
ksd_with ours-rsa aes256-sha256-modp2048
charon_start charon-named RSA aes256-sha256-modp2048 start
check "charon goes by its subject when its address is not in its certificate" netlab_wait 20 interop_log_has charon 'IKE_SA c\[1\] established'
netlab_stop starter
charon_start stranger RSA aes256-sha256-modp2048 start
check "a stranger's certificate is refused, and ksd says why" netlab_wait 20 interop_log_has ksd 'IKMP_INVAL_CERT.*trusted CA'
check "and the SA does not come up" bash -c "! grep -q 'IKE_SA c.1. established' $NETLAB_DIR/charon.log"
netlab_stop starter
interop_end
