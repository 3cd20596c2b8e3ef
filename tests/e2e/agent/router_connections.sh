#!/usr/bin/env bash
# Under "permit any any", enrolment names the router's own sessions, tunnels and name servers that the ACL would cut off, and only those.
# With the suggested deny entries, they keep working once the agent runs. enrol.sh covers connections to other sites.
set -u
E2E=qrc
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
gm1() { netlab_in gm1 "$@"; }
not() { ! "$@"; }

# The mounts are private to "ip netns exec".
# shellcheck disable=SC2016
with_names=(sh -c 'mount --bind "$0/resolv.conf" /etc/resolv.conf && mount --bind "$0/hosts" /etc/hosts && exec "$@"' "$dir")
enrol() {
    netlab_ksctl 1 enrol token G1 10.1.13.2 | gm1 "${with_names[@]}" "$NETLAB_BIN/gm-agent" -c "$dir/gm1.conf" \
        enrol --force --server 10.1.11.2 --token - --wan wan0 --lan lan0 --lan vx0 --backend user > "$dir/report" 2>&1
}
reports() { grep -E -- "$1" "$dir/report" || { cat "$dir/report"; false; }; }
omits() { output_lacks "$1" cat "$dir/report"; }
echoes() { [ "$(netlab_in "$1" timeout 2 python3 -S "$dir/echo.py" "${@:2}")" = echo ]; } # NAMESPACE tcp|udp ADDRESS PORT
cat > "$dir/echo.py" << 'PY'
import socket, sys, time
kind, address = sys.argv[1], (sys.argv[2], int(sys.argv[3]))
s = socket.socket(type=socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM)
if sys.argv[4:] == ["serve"]:
    s.bind(address)
    if kind == "tcp":
        s.listen()
    clients = []
    while kind == "tcp":
        clients.append(s.accept()[0])
        clients[-1].send(clients[-1].recv(9))
    while True:
        s.sendto(*s.recvfrom(9))
s.connect(address)
s.send(b"echo")
print(s.recv(9).decode(), flush=True)
time.sleep(600 if sys.argv[4:] == ["hold"] else 0)
PY
serve() { netlab_start "$1-$2-$4" "$1" python3 -S "$dir/echo.py" "${@:2}" serve; } # NAMESPACE tcp|udp ADDRESS PORT
hold() { # NAMESPACE ADDRESS PORT
    netlab_wait 5 echoes "$1" tcp "$2" "$3" && netlab_start "$1-to-$3" "$1" python3 -S "$dir/echo.py" tcp "$2" "$3" hold &&
        netlab_wait 5 grep echo "$dir/$1-to-$3.log"
}
everything_works() {
    echoes ks1 tcp 10.1.13.2 22 && echoes ks1 tcp 10.1.13.2 2222 && echoes gm1 tcp 10.1.13.1 179 && echoes gm1 udp 10.1.13.1 53 &&
        gm1 ping -c 1 -W 1 172.16.0.2
}

netlab_up 1 1
netlab_psk > /dev/null
netlab_ksd_cluster_conf 1
sed -i -e 's|policy = (.*|policy = ( { src = "0.0.0.0/0"; dst = "0.0.0.0/0"; } );|' -e 's|peer = "[^"]*"|peer = "10.1.14.2"|' "$dir/ksd1.conf"
echo 'nameserver 10.1.13.1' > "$dir/resolv.conf"
echo '10.1.11.2 ks.test' > "$dir/hosts"
KSD_NODE_ADVERTISE=ks.test netlab_start ksd1 ks1 "${with_names[@]}" "$NETLAB_BIN/ksd" -c "$dir/ksd1.conf"
require "the key server forms a cluster" netlab_wait 30 netlab_founds 1
require "it is ready" e2e_ready

for port in 22 2222 2223; do serve gm1 tcp 0.0.0.0 $port; done
serve gm1 udp 0.0.0.0 3784
serve wan tcp 10.1.13.1 179
serve wan udp 10.1.13.1 53
gm1 ip link add vx0 up type vxlan id 1 dstport 4789 local 10.1.13.2 remote 10.1.11.2
netlab_in ks1 ip link add vx0 up type vxlan id 1 dstport 4789 local 10.1.11.2 remote 10.1.13.2
gm1 ip address add 172.16.0.1/24 dev vx0
netlab_in ks1 ip address add 172.16.0.2/24 dev vx0
check "SSH works" hold ks1 10.1.13.2 22
check "SSH on another port works" hold ks1 10.1.13.2 2222
check "a session from the LAN works" hold h1 10.1.13.2 2223
check "BGP with the provider works" hold gm1 10.1.13.1 179
check "so does the other traffic" netlab_wait 5 everything_works

require "the router enrols" netlab_wait 10 enrol
check "it names the session" reports 'established session \(tcp host 10.1.13.2 port = 2222 host 10.1.11.2\)'
check "SSH too" reports 'tcp host 10.1.13.2 port = 22 host 10.1.11.2'
check "the tunnel" reports 'tunnel vx0 \(udp host 10.1.13.2 host 10.1.11.2 port = 4789\)'
check "and the name server" reports 'name resolution for the key servers \(udp host 10.1.13.2 host 10.1.13.1 port = 53\)'
for exempt in 'port = 2223' 'BGP session' 'BFD session'; do check "it omits '$exempt'" omits "$exempt"; done

edit_agents 's/ exempt_routing = true;//; s/^datapath = {/& exempt_routing = false;/' 1
echo 'nameserver 127.0.0.1' > "$dir/resolv.conf"
require "it enrols again, without exempt_routing and with a local resolver" enrol
check "it names the BGP session" reports 'BGP session \(tcp host 10.1.13.2 host 10.1.13.1\)'
check "the BFD session" reports 'BFD session \(udp host 10.1.13.2 any port = 3784\)'
check "and queries to any name server" reports 'name resolution .*10.1.13.2 any port = 53'

edit_agents "s|^datapath = {|& deny = ($(grep '^    {' "$dir/report" | paste -sd,));|; s|/run/quorate/gm-agent.sock|$dir/gm1.sock|" 1
netlab_start gm1 gm1 "${with_names[@]}" "$NETLAB_BIN/gm-agent" -c "$dir/gm1.conf"
check "the agent registers with the suggested entries" netlab_wait 30 netlab_registered 1
check "all traffic works as before" netlab_wait 10 everything_works
check "a service without a deny entry is now protected" not echoes ks1 tcp 10.1.13.2 2223
e2e_end
