#!/usr/bin/env bash
# Key management over IPv6 in both protocols, and G-IKEv2 with a certificate from behind NAT.
set -u
E2E=qgp
NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
# shellcheck source=tests/lib/gikev2.sh
. "$(dirname "$0")/../../lib/gikev2.sh"
dir=$NETLAB_DIR

add_ipv6() { # NODE NUMBER
    netlab_in "$1" sysctl -qw net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.default.disable_ipv6=0 net.ipv6.conf.all.accept_dad=0
    netlab_in wan ip addr add "2001:db8:$2::1/64" dev "$1" nodad
    netlab_in "$1" ip addr add "2001:db8:$2::2/64" dev wan0 nodad
    netlab_in "$1" ip route add ::/0 via "2001:db8:$2::1"
}
certificate() { # NAME SUBJECT_ALT_NAME
    (umask 077 && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -CA "$dir/ca.pem" -CAkey "$dir/ca.key" \
        -addext basicConstraints=CA:FALSE -addext "subjectAltName=$2" -keyout "$dir/$1.key" -out "$dir/$1.pem" 2> /dev/null)
}

netlab_up 3 1
netlab_in wan sysctl -qw net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.all.accept_dad=0
add_ipv6 ks1 11
add_ipv6 gm1 13
add_ipv6 gm2 14
netlab_in wan nft 'table ip nat { chain out { type nat hook postrouting priority 100; ip saddr 10.1.15.2 masquerade random; }; }'
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=CA -keyout "$dir/ca.key" -out "$dir/ca.pem" 2> /dev/null
certificate ks IP:10.1.11.2
certificate branch DNS:branch.example.net

netlab_psk > /dev/null
NETLAB_IKE="nat_traversal = true; certificate = \"$dir/ks.pem\"; private_key = \"$dir/ks.key\";"
netlab_ksd_conf 1 aes256-gcm16
sed -i 's|listen = "10.1.11.2";|listen = "::"; advertise = "2001:db8:11::2";|; s|server_address = .*|server_address = "2001:db8:11::2"; protocol = "both";|
    s|10.1.0.0/16|2001:db8::/32|; s|members = .*|members = [ "2001:db8::/32", "branch.example.net" ];|' "$dir/ksd1.conf"
echo "trust_anchors = ( { name = \"lab\"; file = \"$dir/ca.pem\"; } );" >> "$dir/ksd1.conf"
for n in 1 2; do
    netlab_gm_conf $n 2001:db8:11::2
    sed -i "s|address = \"10.1.1$((2 + n)).2\"|address = \"2001:db8:1$((2 + n))::2\"|" "$dir/gm$n.conf"
done
netlab_gm_conf 3 10.1.11.2
sed -i "s|^psk_file.*|certificate = \"$dir/branch.pem\"; private_key = \"$dir/branch.key\"; trust_anchors = \"$dir/ca.pem\";|
    s|^datapath.*|datapath = { backend = \"none\"; };|; s|^local = {|& name = \"branch.example.net\";|" "$dir/gm3.conf"
use_gikev2 2
use_gikev2 3

e2e_start_ksd
require "the key server listens on both families" e2e_ready
for n in 1 2 3; do netlab_start_gm $n; done
check "a GDOI member registers over IPv6" netlab_wait 20 member_is 1 2001:db8:13::2 '.protocol == "gdoi"'
check "so does a G-IKEv2 member" netlab_wait 20 member_is 1 2001:db8:14::2 '.protocol == "gikev2"'
check "a member behind NAT registers with its certificate" netlab_wait 20 member_is 1 branch.example.net '.endpoint | startswith("10.1.11.1:")'
check "it has detected the NAT" netlab_wait 10 eval 'agent 3 show crypto ikev2 sa json | json_test ".sas[0].behind_nat"'
require "the sites reach each other" netlab_wait 20 reaches 1 2
netlab_capture wan wan ks1 udp
start_ping
check "a rekey" rekey 1
check "all three members acknowledge it" api_json 1 /v1/groups/G1 '.last_rekey.acked == 3'
stop_ping "no packet is lost"
netlab_stop wan INT
check "the rekey crosses the NAT on port 4500" [ "$(netlab_count "$dir/wan.pcap" 'ip and udp src port 4500')" -ge 1 ]
check "the other two travel over IPv6" [ "$(netlab_count "$dir/wan.pcap" 'ip6 and udp src port 848 and src 2001:db8:11::2')" -ge 2 ]
e2e_end
