# shellcheck shell=bash
# unlisted.sh - the xfrm backend with uplinks that datapath.wan does not list. Site 1 has specific routes through wan0,
# a default route through the masqueraded inet0, an internal router behind dmz0, and at times a modem.
. /suite/sites.sh

netlab_up 2 1
dual_stack 1 2
netlab_psk > /dev/null
gcm_group
# shellcheck disable=SC2154 # lib.sh sets it.
acl "$permit6"
for i in 1 2; do netlab_gm_conf "$i" 10.1.11.2; done
gm1() { netlab_in gm1 "$@"; }
internet=203.0.113.1
netlab_link wan inet 198.51.100.1/24 gm1 inet0 198.51.100.2/24
at wan "addr add $internet/32 dev lo"
wan_routes='route replace 10.1.0.0/16 via 10.1.13.1; route replace 192.168.0.0/16 via 10.1.13.1'
at gm1 "route del default; route add default via 198.51.100.1 metric 100; $wan_routes"
netlab_namespace dmz
netlab_link gm1 dmz0 192.168.50.1/24 dmz eth0 192.168.50.2/24
at dmz 'route add default via 192.168.50.1'
at gm1 'route add 172.20.0.0/16 via 192.168.50.2'
gm1 sysctl -qw net.ipv4.conf.all.rp_filter=1
gm1 nft 'add table ip nat; add chain ip nat post { type nat hook postrouting priority 100; }
         add rule ip nat post oifname { inet0, wwan0 } masquerade'
netlab_capture wire wan any
start_all 1 2

sas() { gm1 ip -s xfrm state list "$@" | grep -Eo '^src.*|spi 0x[0-9a-f]*|  add [-0-9]+ [0-9:]+' | sort; }
served() { gm1 ip xfrm policy list dir out | grep -q "dev $1"; }
carries() { [ "$(seen wan "$1" "$2" "${@:3}")" = 4 ]; } # DEVICE FILTER COMMAND...: two requests and their replies
masqueraded() { carries inet "icmp and host 198.51.100.2" reach "$1" "$internet"; }
route_by() { at gm1 "route replace 192.168.14.0/24 via $1.1" && at wan "route replace 192.168.13.0/24 via $1.2"; }
plug_modem() {
    netlab_link wan modem 100.64.0.1/24 gm1 wwan0 100.64.0.2/24
    at wan 'link set modem mtu 1400; addr add 2001:db8:64::1/64 dev modem nodad'
    at gm1 'link set wwan0 mtu 1400; addr add 2001:db8:64::2/64 dev wwan0 nodad; route add default via 100.64.0.1 metric 50'
    netlab_wait 10 served wwan0
}
unplug_modem() { at gm1 'link del wwan0' && netlab_wait 10 not served if; }
all_sas=$(sas) outbound_sa=$(sas dst 100.127.0.1)

check "protected traffic uses the WAN" carries gm1 esp reach h1 "$(host 2)"
check "the router's unbound sockets are protected" carries gm1 esp reach gm1 "$(host 2)"
check "its ICMP errors are protected" carries gm1 esp reach h2 -t 2 "$(host 1)"
check "a host's Internet traffic is masqueraded" masqueraded h1
check "the router reaches the Internet" masqueraded gm1
check "an unlisted network with an internal router gets no cleartext" [ "$(seen dmz eth0 icmp reach h1 192.168.50.2)" = 0 ]
check "-t prints the command that lists it" eval 'gm1 gm-agent -t -c "$NETLAB_DIR/gm1.conf" | grep "interface lan dmz0"'

ping_start steady 1 2 300 0.02
for i in 1 2; do
    check "a modem that appears gets policies" plug_modem
    check "the WAN keeps its MTU" reach h1 -M 'do' -s 1418 "$(host 2)"
    check "a modem that vanishes leaves no policy" unplug_modem
done
check "the ping outlasted the modem" not ping_ended steady
netlab_wait 20 ping_ended steady
check "the WAN lost no packet" ping_lost_none steady

bypass() { gm1 gm-agent -t -c "$NETLAB_DIR/gm1.conf" | grep 'misses protected traffic to inet0.*in postrouting$'; }
gm1 nft 'table ip site { chain through { type filter hook forward priority 0; oifname inet0 tcp dport 25 drop; }; }'
check "-t accepts a port filter on the Internet line" not bypass
at gm1 'route del 192.168.0.0/16'
check "unless other sites are routed there" bypass
at gm1 "$wan_routes"
gm1 nft add rule ip site through oifname inet0 ip daddr 192.168.0.0/16 drop
check "-t reports a rule that should keep other sites' traffic off that line" bypass
gm1 nft 'table ip site { chain post { type filter hook postrouting priority 0; oifname inet0 meta l4proto esp drop; }; }'
check "the rule that it suggests satisfies it" not bypass
check "and spares the WAN" reach h1 "$(host 2)"
route_by 198.51.100
check "and keeps ESP off the line" [ "$(seen wan inet ip reach h1 "$(host 2)")" = 0 ]
gm1 nft delete table ip site

check "protected traffic on the Internet line is ESP between the hosts" carries inet "esp and host $(host 1)" reach h1 "$(host 2)"
plug_modem
route_by 100.64.0
check "large packets pass the narrow modem" reach h1 -M 'do' -s 1372 "$(host 2)"
at gm1 'route add fd00:2::/64 via 2001:db8:64::1'
at wan 'route replace fd00:1::/64 via 2001:db8:64::2'
check "large IPv6 packets pass it" netlab_wait 10 reach h1 -s 1354 fd00:2::10

# Without the WAN, NAT rules see the modem as the output interface.
at gm1 'link set wan0 down'
check "masqueraded protected traffic is dropped" not reach h1 "$(host 2)"
gm1 nft insert rule ip nat post rt ipsec exists accept
check "with the NAT exemption, the modem replaces a WAN that is down" carries modem esp reach h1 "$(host 2)"
check "no SA was replaced" [ "$(sas)" = "$all_sas" ]
at gm1 'link del wan0'
check "the modem replaces a WAN that is absent" netlab_wait 10 reach h1 "$(host 2)"
check "also for IPv6" netlab_wait 10 reach h1 fd00:2::10
check "also for the router" carries modem esp reach gm1 "$(host 2)"
unplug_modem
route_by 198.51.100
check "the Internet line replaces the modem" netlab_wait 10 reach h1 "$(host 2)"
netlab_link wan gm1 10.1.13.1/24 gm1 wan0 10.1.13.2/24
at gm1 "$wan_routes"
route_by 10.1.13
check "the WAN returns" netlab_wait 10 reach h1 "$(host 2)"
check "the outbound SA kept its sender ID" [ "$(sas dst 100.127.0.1)" = "$outbound_sa" ]

for i in {1..6}; do # dmz0 counts as an uplink.
    netlab_link wan "extra$i" "100.65.$i.1/24" gm1 "extra$i" "100.65.$i.2/24"
    at gm1 "route add default via 100.65.$i.1 metric 20$i"
done
route_by 100.65.5
check "the eighth uplink is served" netlab_wait 10 reach h1 "$(host 2)"
route_by 100.65.6
before=$(counter 1 no_key)
check "the ninth gets no protected traffic" [ "$(seen wan extra6 ip reach h1 "$(host 2)")" = 0 ]
shows() { gm-agent -c "$NETLAB_DIR/gm1.conf" show crypto gdoi | grep "This router.*$1"; }
check "the drops are counted" counter_above 1 no_key "$before"
check "and status gives the limit" shows 'serves only 8 uplinks'
at gm1 'link del extra6'
check "but not with eight" netlab_wait 10 not shows 'serves only'
for i in {1..5}; do at gm1 "link del extra$i"; done
at gm1 'route replace 192.168.14.0/24 via 192.168.50.2'
check "only ESP leaves through an unlisted internal router" [ "$(seen dmz eth0 'ip and not esp' reach h1 "$(host 2)")" = 0 ]
check "and status names the interface" shows dmz0
route_by 10.1.13

netlab_stop wire
check "no cleartext left site 1" \
    [ "$(netlab_count "$NETLAB_DIR/wire.pcap" '(icmp or (icmp6 and ip6[40] >= 128)) and (dst net 192.168.14.0/24 or dst net fd00:2::/64)')" = 0 ]
netlab_stop gm1 OPEN
check "stopping leaves nothing" [ -z "$(at gm1 'route show table all proto 84; neigh show nud permanent; xfrm policy')" ]

restart_group() {
    for name in gm1 gm2; do netlab_stop "$name" OPEN; done
    netlab_stop ksd1
    rm -rf "$NETLAB_DIR"/ks1.data/* "$NETLAB_DIR"/gm?.log "$NETLAB_DIR/gm1.state"
    start_all 1 2
}
at_most() { echo "$2"; (($2 > 0 && $2 <= $1)); }
gcm_group
mixed_acl 9
restart_group
check "ten ACL entries need at most 358 rules" at_most 358 "$(nft_objects 1 rule)"
check "the backend's table has at most 71 of them" at_most 71 "$(nft_objects 1 rule table ip quorate_gdoi0)"
check "with port entries, unbound sockets are still protected" carries gm1 esp reach gm1 "$(host 2)"
check "and unprotected fragments pass" reach h1 -s 3000 "$internet"
check "also the router's" reach gm1 -s 3000 "$internet"
check "and protected ones" reach h1 -s 3000 "$(host 2)"

# A cold start while the WAN does not exist. The member's address is on the loopback interface, and reached through inet0.
cp "$NETLAB_DIR/gm1.conf" /tmp/gm1.conf
sed -i -e "\$a state_file = \"$NETLAB_DIR/gm1.state\";" "$NETLAB_DIR/gm1.conf"
restart_group
netlab_stop gm1 OPEN
at gm1 'link del wan0; addr add 10.1.13.2/32 dev lo; link add docker0 up type bridge; addr add 172.17.0.1/16 dev docker0'
route_by 198.51.100
gm1 nft insert rule ip nat post ip saddr 10.1.13.2 accept
gm1 sysctl -qw net.ipv4.ip_forward=0
gm1 gm-agent -c "$NETLAB_DIR/gm1.conf" close
start_gm 1
check "without the WAN and the key server, hosts reach the Internet" netlab_wait 10 reach h1 "$internet"
is_silent() { [ "$(seen wan inet "dst $(host 2)" reach gm1 "$(host 2)")" = 0 ]; }
has_no_lan_address() { [[ $(gm1 nft list set ip quorate_gdoi0_guard own) = *elements!(*192.168.13.1*) ]]; }
at gm1 'addr del 192.168.13.1/24 dev lan0'
check "the agent notices that the LAN has lost its address" netlab_wait 10 has_no_lan_address
check "and the router still sends nothing to other sites" is_silent
at gm1 'addr add 192.168.13.1/24 dev lan0'
at wan 'route add 10.1.13.2/32 via 198.51.100.2'
check "after registration, the unlisted uplink carries protected traffic" netlab_wait 90 reach h1 "$(host 2)"
netlab_stop gm1 OPEN
check "stopping disables forwarding, except for containers" \
    [ "$(gm1 sysctl -n net.ipv4.conf.{all,lan0,dmz0,docker0,inet0}.forwarding | xargs)" = '0 0 0 1 1' ]
cp /tmp/gm1.conf "$NETLAB_DIR/gm1.conf"
gm1 sysctl -qw net.ipv4.ip_forward=1
at gm1 'addr del 10.1.13.2/32 dev lo; link del docker0'
at wan 'route del 10.1.13.2/32'
netlab_link wan gm1 10.1.13.1/24 gm1 wan0 10.1.13.2/24
at gm1 "$wan_routes"
route_by 10.1.13

# An ACL that also covers the Internet line. A key server with a name makes DNS exempt until registration.
ksd_conf aes256-sha256
acl '{ src = "0.0.0.0/0"; dst = "0.0.0.0/0"; }'
echo '10.1.11.2 ks.example' > /etc/hosts
allow='fail_close_allow = ( { src = "0.0.0.0/0"; dst = "0.0.0.0/0"; protocol = "udp"; dst_port = 514; } );'
sed -i -e 's/"10.1.11.2"/"ks.example"/' -e "s|^datapath = {|& $allow|" -e "\$a state_file = \"$NETLAB_DIR/gm1.state\";" "$NETLAB_DIR/gm1.conf"
restart_group
sends() { [ "$(seen wan inet "$1" gm1 bash -c "echo > /dev/udp/$internet/$2")" = 1 ]; } # FILTER PORT
answers_ssh() { netlab_in wan timeout 2 bash -c ": < /dev/tcp/$1/22" 2>&1 | grep refused; }
restart_unregistered() {
    netlab_stop gm1 KILL
    forget_keys gm1
    start_gm 1
    netlab_wait 20 answers_ssh 10.1.13.2
}
check "any to any: the sites reach each other" reach h1 "$(host 2)"
check "DNS is encrypted" sends esp 53
check "SSH is exempt on the unlisted uplink" answers_ssh 198.51.100.2
check "but not on the WAN" not answers_ssh 10.1.13.2
netlab_stop ksd1
check "unregistered with inherited keys: SSH is exempt on the WAN" restart_unregistered
check "DNS is exempt" netlab_wait 5 sends 'udp and src 198.51.100.2' 53
check "other traffic is encrypted" sends esp 514
netlab_stop gm1 OPEN
check "unregistered without keys: SSH is exempt on the WAN" restart_unregistered
check "the stored ACL is installed" netlab_wait 10 served gdoi0
check "DNS is exempt" netlab_wait 5 sends 'udp and src 198.51.100.2' 53
check "fail_close_allow passes" sends udp 514
check "other traffic is dropped" not sends ip 515
suite_end
