#!/usr/bin/env bash
# "gm-agent -t" on a router that runs release f5960a88 names what an upgrade would break, and only that.
# After its remedies are applied, the same traffic passes the new agent. Site 2 keeps running the release.
set -u
E2E=qun
. "$(dirname "$0")/../../lib/e2e.sh"
released=$("$root/tests/lib/released.sh" f5960a88) || skip "release f5960a88 cannot be built"
dir=$NETLAB_DIR
not() { ! "$@"; }
gm1() { netlab_in gm1 "$@"; }

# With the provider's router as the resolver. The mount is private to "ip netns exec".
run_check() {
    # shellcheck disable=SC2016
    gm1 sh -c 'mount --bind "$1" /etc/resolv.conf && exec "$2" -t -c "$3"' - "$dir/resolv.conf" "$NETLAB_BIN/gm-agent" "${1:-$dir/gm1.conf}" > "$dir/report" 2>&1
}
reports() { grep -E "$1" "$dir/report"; }
has_no_notice() { run_check && ! reports '^upgrade'; }
remedies() { grep -A "${2:-1}" -E "$1" "$dir/report" | grep '^    {' | paste -sd,; }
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

NETLAB_QUICK=1
netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1
sed -i 's|policy = (.*|policy = ( { action = "deny"; protocol = "tcp"; dst_port = 8080; }, { action = "deny"; protocol = "tcp"; src_port = 8080; },\n{ src = "0.0.0.0/0"; dst = "0.0.0.0/0"; } );|' "$dir/ksd1.conf"
echo 'nameserver 10.1.13.1' > "$dir/resolv.conf"
for n in 1 2; do ENROLLED_BY=$released netlab_gm_conf $n 10.1.11.2; done
check "a fresh installation gets no notice" has_no_notice
e2e_start_ksd
for n in 1 2; do NETLAB_BIN=$released netlab_start_gm $n; done
for n in 1 2; do require "site $n registers with the release" netlab_wait 30 netlab_registered $n; done
run_check
check "without sessions or tunnels, nothing holds the restart" not reports '^upgrade warning'
check "an ordinary LAN gets no notice" not reports 'default route'
gm1 ip route add default via 192.168.13.10 metric 950
run_check
check "a default route through the LAN does" reports '^upgrade: .*default route through a LAN'
check "the resolver gets a notice" reports '^upgrade: name resolution \(udp host 10.1.13.2 host 10.1.13.1 port = 53\)'
gm1 ip route delete default metric 950

for port in 22 2222 2223 2224; do serve gm1 tcp 0.0.0.0 $port; done
serve gm1 udp 0.0.0.0 3784
serve gm1 udp 10.1.13.2 60001
serve wan tcp 10.1.13.1 179
serve wan udp 10.1.13.1 53
serve h2 udp 0.0.0.0 500
serve h2 tcp 0.0.0.0 8080
gm1 ip link add vx0 up type vxlan id 1 dstport 4789 local 10.1.13.2 remote 10.1.14.2
netlab_in gm2 ip link add vx0 up type vxlan id 1 dstport 4789 local 10.1.14.2 remote 10.1.13.2
for n in 1 2; do netlab_in "gm$n" ip address add "172.16.0.$n/24" dev vx0; done
netlab_link gm1 lte0 192.168.8.2/24 wan lte0 192.168.8.1/24
gm1 ip route add default via 192.168.8.1 metric 900
gm1 nft 'table inet filter { chain forward { type filter hook forward priority 0; iifname lan0 oifname wan0 drop; }; }'
check "SSH works" hold ks1 10.1.13.2 22
check "SSH on another port works" hold ks1 10.1.13.2 2222
check "a session from the LAN works" hold h1 10.1.13.2 2223
check "BGP with the provider works" hold gm1 10.1.13.1 179
everything_works() {
    echoes ks1 tcp 10.1.13.2 22 && echoes ks1 tcp 10.1.13.2 2222 && echoes ks1 tcp 10.1.13.2 2224 && echoes gm1 tcp 10.1.13.1 179 &&
        echoes gm1 udp 10.1.13.1 53 && echoes h1 udp 192.168.14.10 500 && echoes h1 tcp 192.168.14.10 8080 && gm1 ping -c 1 -W 1 172.16.0.2
}
check "so does the other traffic" netlab_wait 5 everything_works

check "notices do not change the exit status" run_check
for line in \
    ' warning: established session \(tcp host 10.1.13.2 port = 2222 host 10.1.11.2\)' \
    ' warning: BGP session \(tcp host 10.1.13.2 host 10.1.13.1\)' \
    ' warning: BFD session \(udp host 10.1.13.2 any port = 3784\)' \
    ' warning: tunnel vx0 \(udp host 10.1.13.2 host 10.1.14.2 port = 4789\)' \
    ': service \(tcp host 10.1.13.2 port = 2224 any\)' \
    ': service \(udp host 10.1.13.2 port = 60001 any\)' \
    ': .*uplink address 10.1.13.2' ': .*ports 500, 848 and 4500' ': .*192.168.8.0/24 on the unlisted uplink lte0' \
    ': denied traffic \(tcp any any port = 8080\)'; do
    check "upgrade$line" reports "^upgrade$line"
done
check "port 22 and the session from the LAN get no notice" not reports 'port = 22 |session.*2223|link-local'
group=$(remedies 'ports 500' 3)
own=$(remedies '^upgrade( warning:|: name|: service.*10.1.13.2 port = 2224)')

sed 's/^servers = ( /&"ks.test", /' "$dir/gm1.conf" > "$dir/named.conf"
chmod 600 "$dir/named.conf"
run_check "$dir/named.conf"
check "the resolver holds the restart if a key server has a name" reports '^upgrade warning: name resolution for the key servers'
echo 'nameserver 127.0.0.1' > "$dir/resolv.conf"
run_check "$dir/named.conf"
check "so does a local resolver" reports '^upgrade warning: name resolution .*10.1.13.2 any port = 53'
echo 'nameserver 10.1.13.1' > "$dir/resolv.conf"

sed -n '/^groups/,$p; /^psk/p' "$dir/ksd1.conf" | sed "s|policy = (|&$group,|" > "$dir/groups.conf"
chmod 600 "$dir/groups.conf"
check "the key server accepts the suggested entries" netlab_ksctl 1 policy apply "$dir/groups.conf"
is_stored() { LC_ALL=C grep -qaP '\x11\x00\x00\x11\x94' "$dir/gm1.sock.state"; } # UDP to port 4500
check "the release stores them" netlab_wait 15 is_stored
netlab_stop gm1 USR2
run_check
check "with the release stopped, its state file gives the ACL" reports '^upgrade: denied traffic \(udp any any port = 500\)'
check "the firewall accepts the suggested rules" gm1 sh -ec "$(grep -oE 'nft (add|insert) .*' "$dir/report")"
sed -i "s|^datapath = {|& deny = ($own);|" "$dir/gm1.conf"
run_check
check "the remedies remove their notices, and add no complaint" not reports '^upgrade warning|ports 500|denied traffic|reverse entry'
netlab_start_gm 1
check "the new agent registers" netlab_wait 30 netlab_registered 1
check "all traffic works as before" netlab_wait 10 everything_works
check "a service without a deny entry is now protected" not echoes ks1 tcp 10.1.13.2 2223
check "the running new agent gets no notice" has_no_notice
netlab_wait 10 test -e "$dir/gm1.sock.state.upgraded"
netlab_stop gm1
check "nor does the stopped one" has_no_notice
cp "$dir/gm1.sock.state" "$dir/rewritten" && mv "$dir/rewritten" "$dir/gm1.sock.state" # As the release does when it starts.
run_check
check "after a rollback, the notices return" reports '^upgrade: service'
e2e_end
