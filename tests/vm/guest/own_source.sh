# shellcheck shell=bash
# own_source.sh - the source address of an xfrm router's own traffic, next to other programs' rules and interfaces.
# Checks "The branch encrypts, and changes nothing else" (docs/security/model.md): the router's own traffic is protected too.
. /suite/sites.sh

send() { netlab_in gm1 bash -c "for i in 1 2; do echo syslog > /dev/udp/$1/514; done"; } # ADDRESS
sent() { [ "$(seen wan gm1 "$2" "${@:3}")" = "$1" ]; } # COUNT FILTER COMMAND...
has_no_rule() { local listed; listed=$(netlab_in gm1 ip rule) && [ -n "$listed" ] && not grep "^$1:" <<< "$listed"; } # PRIORITY
drops() { netlab_in gm1 nft list counter ip6 quorate_gdoi0_guard drop_source | awk '$1 == "packets" { print $2 }'; }
is_dropped() { # ADDRESS
    local before
    before=$(drops)
    send "$1" 2> /dev/null
    [ "$(drops)" -gt "$before" ]
}

netlab_up 2 1
dual_stack 1 2
netlab_psk > /dev/null
ksd_conf aes256-sha256
acl '{ src = "172.16.0.0/12"; dst = "192.168.0.0/16"; }, { src = "192.168.0.0/16"; dst = "172.16.0.0/12"; }'
acl '{ src = "fd00:1::/64"; dst = "fd00:2::/64"; }, { src = "fd00:2::/64"; dst = "fd00:1::/64"; }'
for i in 1 2; do netlab_gm_conf $i 10.1.11.2; done
edit_agents 's|^datapath = {|& deny = ( { src = "fd00:1::/64"; dst = "::/0"; protocol = "udp"; dst_port = 515; } );|' 1

netlab_namespace container
netlab_link gm1 docker0 172.17.0.1/16 container eth0 172.17.0.2/16
at h1 'address add 192.168.98.10/32 dev lo; address add 192.168.99.10/32 dev lo'
at gm1 'route add default via 10.1.13.1 table 100; route add 192.168.99.0/24 via 192.168.13.10 table 100'
at gm1 'route add default via 192.168.13.10 table 101'
rules=([200]='to 192.168.77.0/24 lookup 100' [201]='to 192.168.14.11 ipproto 1 prohibit'
    [202]='to 192.168.98.0/24 lookup 101' [203]='to 192.168.99.0/24 lookup 100' [204]='lookup main suppress_prefixlength 0'
    [205]='to 128.0.0.0/1 lookup main' [206]='lookup 100') # 128.0.0.0/1 is the shortest prefix that the agent needs for this ACL.
for priority in "${!rules[@]}"; do at gm1 "rule add priority $priority ${rules[priority]}"; done
start_all 1 2

check "the router reaches the other site, although a container network is in the ACL" netlab_wait 10 reach gm1 "$(host 2)"
check "it reaches a LAN network that only another program's table has" reach gm1 192.168.99.10
check "also through that table's default route" reach gm1 192.168.98.10
check "a rule that prohibits a protocol still applies" sent 0 'dst 192.168.14.11' reach gm1 192.168.14.11
check "other protocols are encrypted" sent 2 'esp and src 192.168.13.1' send 192.168.14.11

# The kernel deletes the first rule that has the given selectors, which must not be one of the agent's.
for priority in 205 204 203 202 201 200 206; do
    at gm1 "rule delete ${rules[priority]}"
    check "\"ip rule delete ${rules[priority]}\" deletes that rule" has_no_rule $priority
done

# IPv6 rules cannot match a missing source address, so they differ from those of IPv4.
no_rules6() { not grep -q 'iif lo' <(netlab_in gm1 ip -6 rule); }
connects() { netlab_in gm1 bash -c "{ : > /dev/tcp/$1/9; } 2>&1" | grep refused; } # ADDRESS
check "IPv6: the router reaches the other site" netlab_wait 10 reach gm1 fd00:2::10
check "its packets are encrypted and have the LAN's address" sent 2 'esp and src fd00:1::1' send fd00:2::10
check "so does TCP" connects fd00:2::10
check "large packets pass" netlab_wait 10 reach gm1 -s 3000 fd00:2::10
check "its LAN and the provider are reached as before" eval 'reach gm1 fd00:1::10 && reach gm1 2001:db8:1::1'
check "a protocol that the ACL denies leaves in cleartext" sent 2 'udp port 515' netlab_in gm1 \
    bash -c 'for i in 1 2; do echo syslog > /dev/udp/fd00:2::10/515; done'
at gm1 'route add default via 2001:db8:1::1 table 100'
netlab_in gm1 ip -6 rule add priority 206 lookup 100
check "the agent's rules precede another program's" netlab_wait 10 sent 2 'esp and src fd00:1::1' send fd00:2::10
netlab_in gm1 ip -6 rule add priority 190 from fd00:1::1 to fd00:2::11 prohibit
is_prohibited() { not netlab_in gm1 ip -6 route get fd00:2::11 from fd00:1::1; }
check "a rule just before that one still applies to a bound socket" netlab_wait 10 is_prohibited
netlab_in gm1 ip -6 rule delete priority 190 prohibit
netlab_in gm1 ip -6 rule delete lookup 100

# A loopback address inside the ACL does not replace the LAN's.
at wan 'route add 192.168.255.1 via 10.1.13.2; route add fd00:1::ff via 2001:db8:1::2'
at gm1 'address add 192.168.255.1/32 dev lo; address add fd00:1::ff/128 dev lo'
has_loopback() { netlab_in gm1 nft list set ip6 quorate_gdoi0_guard own | grep fd00:1::ff; }
check "the agent sees two new loopback addresses" netlab_wait 10 has_loopback
check "the LAN's address remains the source" sent 2 'esp and src 192.168.13.1' send "$(host 2)"
check "also for IPv6" sent 2 'esp and src fd00:1::1' send fd00:2::10
check "replies return to both" eval "reach gm1 $(host 2) && reach gm1 fd00:2::10"
at gm1 'address delete fd00:1::ff/128 dev lo'

# Without a preferred address on the uplink, the kernel would take the closest one of any interface.
at gm1 'address add fd00:2:0:ffff::1/128 dev lo'
check "a program may bind to a loopback address outside the ACL" \
    netlab_wait 10 sent 2 'icmp6 and src fd00:2:0:ffff::1' reach gm1 -I fd00:2:0:ffff::1 fd00:2::10
gateway=$(ip -n q-wan -6 -brief address show dev gm1 scope link | awk '{ sub("/.*", "", $3); print $3 }')
at gm1 "route replace ::/0 via $gateway dev wan0"
for change in 'change 2001:db8:1::2/64 dev wan0 preferred_lft 0' 'delete 2001:db8:1::2/64 dev wan0'; do
    at gm1 "address $change"
    check "the router's unbound traffic is encrypted after \"ip address $change\"" \
        netlab_wait 10 sent 2 'esp and src fd00:1::1' send fd00:2::10
    at gm1 'address delete fd00:1::1/64 dev lan0'
    check "without a site address, it is dropped" netlab_wait 10 is_dropped fd00:2::10
    check "none of it leaks" sent 0 'udp port 514' send fd00:2::10
    at gm1 'address add fd00:1::1/64 dev lan0 nodad'
done
netlab_wait 10 sent 2 'esp and src fd00:1::1' send fd00:2::10 # The agent has seen the address return.
check "the LAN's address still works" sent 2 'esp and src fd00:1::1' reach gm1 -I fd00:1::1 fd00:2::10
check "the agent has IPv6 rules" netlab_wait 10 not no_rules6
netlab_stop gm1 OPEN
check "and removes them when it exits" no_rules6
suite_end
