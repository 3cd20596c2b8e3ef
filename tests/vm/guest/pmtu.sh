# pmtu.sh - a way that is narrower behind the next router: site 1 copies DF and answers its hosts, site 2 lets routers
# fragment ESP. Both have the kernel's IPsec.
. /suite/sites.sh

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf aes256-sha256 60 300
for i in 1 2; do netlab_gm_conf $i 10.1.11.2; done
sed -i 's/^datapath = {/& df = "copy";/' "$NETLAB_DIR/gm1.conf"
start_all 1 2
check "ping 1 to 2" pings 1 2
at gm1 'route add 192.168.14.0/24 via 10.1.13.1 mtu 1400'
fits_route() { netlab_in h1 ping -q -M do -s 1372 -c 1 -W 0.2 192.168.14.10; netlab_in h1 ip route get 192.168.14.10 | grep 'mtu 13'; }
check "the host is told what fits the MTU of the site's own route" netlab_wait 10 fits_route
check "and such packets pass" pings 1 2 2 -M do -s $(($(fits_route | grep -o 'mtu [0-9]*' | cut -d' ' -f2) - 28))
at gm1 'route del 192.168.14.0/24'
widened() { ip -n q-gm1 route show 100.127.0.1 | grep 'mtu 1500'; }
check "the limit ends with the route" netlab_wait 10 widened
at h1 'route flush cache'
# Narrow for what the router forwards; a smaller device would also drop what it receives, and say nothing.
for i in 1 2; do ip -n "$(netlab_ns wan)" route replace 192.168.$((12 + i)).0/24 via 10.1.$((12 + i)).2 mtu 1300; done

told() { netlab_in h1 ip route get 192.168.14.10 | grep -q 'mtu 12'; }
# The first one is dropped by the router, which tells the host of ESP; the member answers the next.
netlab_in h1 ping -q -M do -s 1350 -c 3 -i 0.3 -W 1 192.168.14.10 > /dev/null
check "the host is told what fits" netlab_wait 5 told
check "and the member says so" log_at_least gm1 PATH_MTU_FOUND 1
mtu=$(netlab_in h1 ip route get 192.168.14.10 | grep -o 'mtu [0-9]*' | cut -d' ' -f2)
check "just that passes, with DF" pings 1 2 3 -M do -s $((mtu - 28))
check "longer ones without DF pass in fragments" pings 1 2 3 -M dont -s 1400
check "with DF clear no way is too narrow" pings 2 1 3 -M do -s 1350
check "which no router complained of" not log_at_least gm2 PATH_MTU_FOUND 1

# TCP that asks for more than fits, in the direction where the host must be told.
netlab_in h1 ip route flush cache
netlab_start iperf h2 iperf3 -s -1
netlab_wait 5 bash -c "ip netns exec $(netlab_ns h2) ss -ltn | grep -q 5201"
check "TCP flows through the narrow way" netlab_in h1 timeout 20 iperf3 -c 192.168.14.10 -n 1M
suite_end
