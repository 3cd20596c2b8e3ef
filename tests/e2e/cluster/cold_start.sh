#!/usr/bin/env bash
# A network that depends on itself: the policy is "permit any any", and three key servers and their DNS server
# are behind members. Site 1 has a dynamic address and site 2 a loopback identity. Site 4 enrols later.
set -u
[ -n "${COLD_START_INSIDE:-}" ] || COLD_START_INSIDE=1 exec unshare -m bash "$0"
mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns || exit 1
E2E=qcs
NETLAB_QUICK=1
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR

agent() { netlab_in "gm$1" "$NETLAB_BIN/gm-agent" -c "$dir/gm$1.conf" "${@:2}"; }
agent_has() { agent "$1" show crypto gdoi json | json_test "$2"; }
start_server() { netlab_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$dir/named$1.conf"; }
ready() { netlab_api "$1" /readyz; }
stored() { grep -q ks3.test "$dir/gm$1.sock.state"; }
each() { local n; for n in 1 2 3; do netlab_wait 30 "$1" $n "${@:2}" || return 1; done; }
pings() { netlab_in "h$1" ping -n -q -c 1 -W 1 -p 5345435245542121 "192.168.$((12 + $2)).10"; }
fails() { ! "$@"; }
prints() { "${@:2}" 2>&1 | grep -Eq "$1"; }
# reaches HOST ADDRESS PORT: a TCP SYN is answered, if only by a reset.
reaches() { netlab_in "$1" timeout 1 bash -c ": > /dev/tcp/$2/$3"; [ $? != 124 ]; }

netlab_up 4 3
netlab_psk > /dev/null
netlab_ksd_conf 1
sed -i 's#192.168.0.0/16#0.0.0.0/0#g; s#members = \[#&"10.9.0.4", "10.1.99.2", #; s#algorithm = "rsa"; bits = 2048#algorithm = "ecdsa256"#
    s#policy = (#& { action = "deny"; protocol = "tcp"; dst_port = 179; }, { action = "deny"; protocol = "tcp"; src_port = 179; },#' "$dir/ksd1.conf"
umask 077
records=()
for n in 1 2 3; do
    net=$(netlab_ks_net $n)
    netlab_in wan ip link del ks$n
    netlab_link gm$n srv0 "$net.1/24" ks$n wan0 "$net.2/24"
    netlab_in ks$n ip route add default via "$net.1"
    netlab_in wan ip route add "$net.0/24" via "10.1.$((12 + n)).2"
    records+=("--host-record=ks$n.test,$net.2")
    netlab_gm_conf $n ks2.test
    sed -i 's/"lan0"/"lan0", "srv0"/' "$dir/gm$n.conf"
    echo 'request_timeout_s = 3; retry_max_s = 2;' >> "$dir/gm$n.conf"
    sed "s/10\.1\.11\.2/0.0.0.0/; s/ks1\./ks$n./" "$dir/ksd1.conf" > "$dir/named$n.conf"
    echo "cluster = { listen = \"0.0.0.0\"; advertise = \"ks$n.test\"; peers = \"ks1.test,ks2.test,ks3.test\";
        bootstrap_secret_file = \"$dir/psk\"; minority_serve_s = 0; };" >> "$dir/named$n.conf"
done
for site in 2:10.1.99.2 4:10.9.0.4; do
    netlab_in "gm${site%:*}" ip address add "${site#*:}/32" dev lo
    netlab_in wan ip route add "${site#*:}" via "10.1.$((12 + ${site%:*})).2"
done
# At its first start, a member cuts off the server behind it, so it needs one at another site.
sed -i 's/10.1.14.2/10.1.99.2/; s/ks2.test/ks1.test/' "$dir/gm2.conf"
ssh='protocol = "tcp"; src = "0.0.0.0/0"; dst = "0.0.0.0/0"'
sed -i "s/^local.*/local = { };/; s#^datapath = {#& fail_close_allow = ( { $ssh; dst_port = 22; }, { $ssh; src_port = 22; } );#" "$dir/gm1.conf"
printf 'nameserver 192.168.14.10\noptions timeout:2 attempts:1\n' > "$dir/resolv.conf"
mount --bind "$dir/resolv.conf" /etc/resolv.conf || exit 1
netlab_start dns h2 dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/test/ "${records[@]}"
require "DNS answers" netlab_wait 10 netlab_in ks1 getent ahostsv4 ks1.test
for n in 1 2 3; do start_server $n; done
require "the cluster forms" each ready
require "with three voters" netlab_wait 30 netlab_voters 1 3
for n in 1 3 2; do # The site of the DNS server comes last, because the others need it once.
    netlab_start_gm $n
    require "site $n stores the server list" netlab_wait 30 stored $n
done
check "members add the other servers to their list" each agent_has '.member.servers | length == 3'
check "the sites communicate" each pings 2
check "the cluster keeps its quorum" each ready
netlab_capture wire wan any
check "a rekey is sent" netlab_wait 20 netlab_ksctl 1 rekey G1
check "and reaches every kind of identity" each agent_has '.rekeys.received >= 1'
check "fail-close exceptions end with the registration" fails reaches h1 192.168.16.10 22

token=$(netlab_ksctl 1 enrol token G1 10.9.0.4)
enrol() { netlab_in gm4 "$NETLAB_BIN/gm-agent" -c "$dir/gm-agent-red.conf" -i red enrol --server 10.1.11.2 --token "$token" "$@"; }
sed 's/^datapath = {/& tun = "gdoi1";/' "$dir/gm3.conf" > "$dir/gm-agent-blue.conf"
check "a new branch with a loopback identity enrols through a member" prints 'gm-agent -c .*/gm-agent-red.conf$' enrol
check "its instance gets an unused interface name" grep -q 'tun = "gdoi2"' "$dir/gm-agent-red.conf"
sed -i "s/gdoi2/gdoi1/; s#/run/quorate#$dir#" "$dir/gm-agent-red.conf"
check "the name of a running instance is refused" prints 'conflicts with .*gm-agent-blue.conf' \
    netlab_in gm4 "$NETLAB_BIN/gm-agent" -c "$dir/gm-agent-red.conf" -i red -t
check "the dynamic address has not changed" fails grep GM_ADDRESS "$dir/gm1.log"

# The power fails. "gm-agent open" leaves a router's kernel as empty as a reboot does.
for n in 1 2 3; do netlab_stop ksd$n KILL; netlab_stop gm$n OPEN; done
check "the routers boot closed" each agent close
check "protected traffic is blocked" fails pings 1 4
check "a deny entry of the last ACL passes" reaches h1 192.168.16.10 179
check "a fail-close exception passes" reaches h1 192.168.16.10 22
check "other hosts cannot use the Raft port" fails reaches h1 10.1.21.2 8481
for n in 1 3; do start_server $n; done
check "two servers reach a quorum without DNS or agents" netlab_wait 30 ready 1
for n in 1 2 3; do netlab_start_gm $n; done
check "members register although their configured server is down" each netlab_registered
check "the sites communicate again" each pings 2
start_server 2
check "the third server returns" each ready
netlab_stop wire INT
check "the capture contains ESP" [ "$(netlab_count "$dir/wire.pcap" esp)" -gt 0 ]
check "and no protected payload" fails grep -q 'SECRET!!' "$dir/wire.pcap"

netlab_stop gm3 USR2
echo damaged > "$dir/gm3.sock.state"
sed -i 's/ks2.test/10.1.12.2/' "$dir/gm3.conf"
netlab_start_gm 3
check "a damaged state file is reported" netlab_wait 10 grep -q 'GM_STATE_FILE.*damaged' "$dir/gm3.log"
check "and replaced" netlab_wait 30 stored 3

# The survivor is behind a member, and an old server returns at a site without one.
for n in 1 2 3; do netlab_stop ksd$n; done
netlab_stop gm3 OPEN
require "ks1 is recovered" netlab_in ks1 "$NETLAB_BIN/ksd" -c "$dir/named1.conf" --recover --yes
start_server 1
netlab_stop gm1 USR2
netlab_start_gm 1
require "its member learns the new cluster" netlab_wait 60 grep -q 'GM_SERVER_LIST.*cluster size 1' "$dir/gm1.log"
start_server 3
check "the old server is fenced through the member" netlab_wait 30 grep -q KS_FENCED "$dir/ksd3.log"
e2e_end
