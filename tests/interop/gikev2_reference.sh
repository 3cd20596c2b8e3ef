#!/usr/bin/env bash
# An independent G-IKEv2 member (gikev2_reference.py) against a real ksd: registration, rekeys, refusals and bad input. tshark then
# decrypts the capture. The checks are in gikev2_checks.py.
# usage: gikev2_reference.sh [SCENARIO...]      QUORATE_BIN selects the build (default build/dev/bin)
set -u
INTEROP=gikev2-ref
. "$(dirname "$(readlink -f "$0")")/../lib/interop.sh"

group() { # NAME IDENTITY TRANSFORM SETTINGS [REKEY_SETTINGS [POLICY]]
    cat <<CONF
{ name = "$1"; identity = $2; server_address = "10.7.0.1"; $4
  kek = { cipher = "aes256"; lifetime_s = 86400; hash = "sha256"; };
  tek = { transform = "$3"; lifetime_s = 7200; $([[ $3 != *gcm* ]] || echo "sid_bits = 12;") };
  rekey = { retransmit_s = 10; retransmit_count = 2; activation_s = 10; deactivation_s = 30; ${5:-} };
  policy = ( ${6:-$one_selector} ); }
CONF
}

start_ksd() {
    local one_selector='{ src = "192.168.0.0/16"; dst = "192.168.0.0/16"; }' many_selectors ipv6_selectors
    many_selectors=$(seq 40 | sed 's|.*|{ src = "172.16.&.0/24"; dst = "172.17.0.0/16"; }|' | paste -sd,)
    ipv6_selectors=$(seq 256 | sed 's|.*|{ src = "fd00:&::/32"; dst = "fd01::/16"; }|' | paste -sd,)
    mkdir "$NETLAB_DIR/ksd.data"
    cat > "$NETLAB_DIR/ksd.conf" <<CONF
node = { listen = "10.7.0.1"; port = 848; data_dir = "$NETLAB_DIR/ksd.data"; node_key_file = "$NETLAB_DIR/node.key"; };
api = { listen = "127.0.0.1"; port = 8480; loopback_root_writes = true; };
ike = { nat_traversal = true; half_open_max = 100; ppk = ( { id = "reference"; secret_file = "$NETLAB_DIR/ppk"; } ); };
signing = { algorithm = "ecdsa256"; };
psk = ( { peer = "10.7.0.0/25"; secret_file = "$NETLAB_DIR/psk"; }, { peer = "10.1.13.2"; secret_file = "$NETLAB_DIR/psk"; } );
groups = (
$(group BOTH 3333 aes256-sha256 'protocol = "both"; replay = { window_ms = 0; };'),
$(group SECOND 2 aes256-gcm16 'protocol = "gikev2";'),
$(group GDOI 3 aes256-sha256 ''),
$(group PPK 4 aes256-gcm16 'protocol = "gikev2"; require_ppk = true;'),
$(group MULTICAST 5 aes256-gcm16 'protocol = "both";' 'transport = "multicast"; address = "239.1.1.1";'),
$(group LARGE 6 aes256-gcm16 'protocol = "gikev2";' 'transport = "multicast"; address = "239.1.1.2";' "$many_selectors"),
$(group NAT 7 aes256-gcm16 'protocol = "gikev2";'),
$(group HUGE 9 aes256-sha256 'protocol = "gikev2"; replay = { window_ms = 0; };' '' "$ipv6_selectors"),
$(group TWINS 10 aes256-gcm16 'protocol = "gikev2";'),
$(group ROLES 11 aes256-gcm16 'protocol = "gikev2";'),
$(group RESET 12 aes256-gcm16 'protocol = "gikev2";' 'transport = "multicast"; address = "239.1.1.3";'),
$(group LEAVE 8 aes256-gcm16 'protocol = "gikev2";')
);
CONF
    netlab_start ksd server "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd.conf"
    netlab_wait 30 netlab_in server curl -fsS http://127.0.0.1:8480/readyz
}

# The API never shows keys, so they are compared by decrypting what a GDOI member sends. It is routed through the client's namespace.
start_gdoi_member() {
    netlab_namespace gm1
    netlab_namespace h1
    netlab_link client e1 10.1.13.1/24 gm1 wan0 10.1.13.2/24
    netlab_link gm1 lan0 192.168.13.1/24 h1 eth0 192.168.13.10/24
    ip -n "$(netlab_ns server)" route add 10.1.13.0/24 via 10.7.0.2
    ip -n "$(netlab_ns gm1)" route add default via 10.1.13.1
    ip -n "$(netlab_ns h1)" route add default via 192.168.13.1
    netlab_in client sysctl -qw net.ipv4.ip_forward=1
    netlab_in gm1 sysctl -qw net.ipv4.ip_forward=1
    netlab_gm_conf 1 10.7.0.1
    netlab_start_gm 1
    netlab_wait 30 netlab_registered 1 && netlab_start ping h1 ping -q -i 0.2 -p c0ffee 192.168.14.10
}

# Runs scenarios and adds their checks to this script's count.
run_checks() {
    local out=$NETLAB_DIR/checks.out status
    netlab_in client /usr/bin/python3 -B "$root/tests/interop/gikev2_checks.py" "$NETLAB_DIR" "$@" | tee "$out"
    status=${PIPESTATUS[0]}
    passed=$((passed + $(grep -c '^ok - ' "$out")))
    failed=$((failed + $(grep -c '^NOT OK - ' "$out")))
    [ "$status" = 0 ] || check "the scenarios run to their end" false
}

umask 077
netlab_psk > /dev/null
printf 'a-post-quantum-pre-shared-key-for-the-reference' > "$NETLAB_DIR/ppk"
interop_net
for host in $(seq 3 50) 200; do echo "addr add 10.7.0.$host/24 dev e0"; done | ip -n "$(netlab_ns client)" -batch -
ip -n "$(netlab_ns server)" route add 224.0.0.0/4 dev e0
require "ksd is ready" start_ksd
require "a GDOI member is registered" start_gdoi_member
require "the capture runs" netlab_capture capture client e0 udp and src host 10.7.0.1 and not host 10.1.13.2
run_checks "$@"
netlab_stop capture
[ $# != 0 ] || run_checks dissection
netlab_stop ksd
check "ksd has no sanitizer finding or sandbox denial" \
    bash -c "! grep -Eq 'AddressSanitizer|runtime error:|LeakSanitizer|sandbox denied' $NETLAB_DIR/ksd.log"
finish
