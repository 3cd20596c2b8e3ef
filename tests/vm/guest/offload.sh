# shellcheck shell=bash
# offload.sh - a flowtable does not carry protected connections past the agent. Site 1 uses xfrm and site 2 uses user.
# The interfaces are bridges, because the kernel then keeps offloaded connections even when routes change.
# shellcheck source=tests/vm/guest/sites.sh
. /suite/sites.sh

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf aes256-sha256
acl '{ action = "deny"; src = "192.168.0.0/16"; dst = "192.168.0.0/16"; protocol = "udp"; dst_port = 53; }'
for i in 1 2; do
    netlab_gm_conf $i 10.1.11.2
    sed -i 's/"lan0"/"brl"/; s/"wan0"/"brw"/; s/^datapath = {/& fail_close = false;/' "$NETLAB_DIR/gm$i.conf"
    at gm$i "link add brl up type bridge; addr flush dev lan0; link set lan0 master brl; addr add 192.168.$((12 + i)).1/24 dev brl"
    at gm$i "link add brw up type bridge; addr flush dev wan0; link set wan0 master brw; addr add 10.1.$((12 + i)).2/24 dev brw"
    at gm$i "route add default via 10.1.$((12 + i)).1"
    netlab_in gm$i nft -f - << 'NFT'
table ip firewall {
    flowtable fast { hook ingress priority 0; devices = { lan0, wan0 }; }
    chain forward {
        type filter hook forward priority 0
        meta l4proto { tcp, udp } flow add @fast
        ct state invalid drop
    }
    chain prerouting {
        type nat hook prerouting priority -100
        iifname brw tcp dport 7100 dnat to 192.168.14.10:7000
    }
    chain postrouting {
        type nat hook postrouting priority 100
        ip saddr 192.168.13.10 tcp dport 7100 snat to 192.168.13.1:20000-30000 random
        tcp dport 7001 masquerade random
    }
}
NFT
    netlab_in gm$i sysctl -qw net.netfilter.nf_conntrack_tcp_loose=0 # A connection that loses its entry breaks.
done
use_backend user 2
gm1() { netlab_in gm1 "$@"; }
netlab_start echo h2 nc -l -p 7000 -e cat
netlab_start internet wan nc -l -p 7001 -e cat
converse() { # NAME ADDRESS PORT: logs a line for each echo.
    netlab_start "$1" h1 bash -c "until exec 3<> /dev/tcp/$2/$3; do sleep 0.2; done 2> /dev/null
        for ((i = 0; i < 2000; i++)); do echo SECRET >&3; read -ru 3 && echo echoed; read -rt 0.2 -u 3; done"
}
continues() { netlab_wait 20 log_at_least "$1" echoed $(($(log_count "$1" echoed) + 3)); }
offloaded() { netlab_in "gm$1" grep -q "dport=$2 .*OFFLOAD" /proc/net/nf_conntrack; }
converse protected 192.168.14.1 7100
converse unprotected 10.1.11.1 7001
for i in 1 2; do check "site $i offloads a connection before it has an agent" netlab_wait 10 offloaded $i 7100; done

# The first ACL protects other networks. Then it grows.
cp "$NETLAB_DIR/ksd1.conf" /tmp/wide.conf
sed -i 's|192.168.0.0/16|172.16.0.0/16|g' "$NETLAB_DIR/ksd1.conf"
start_all 1 2
check "the connection is still in cleartext" [ "$(seen wan gm1 'tcp port 7100' continues protected)" -gt 0 ]
cp /tmp/wide.conf "$NETLAB_DIR/ksd1.conf"
netlab_in ks1 ksctl reload --yes
netlab_wait 10 netlab_in ks1 ksctl rekey G1
# The conversation continues meanwhile, between the routers' addresses.
encrypts() { [ "$(seen wan gm1 'ip proto 50 and host 192.168.13.10' pings 1 2 1)" = 2 ]; }
check "the ACL grows" netlab_wait 60 encrypts
check "the connection survives, with its NAT at both sites" continues protected
for i in 1 2; do check "site $i sends none of it in cleartext" [ "$(seen wan gm$i 'tcp port 7100' continues protected)" = 0 ]; done
gm1 nft 'add chain ip firewall watch { type filter hook forward priority 10; }; add rule ip firewall watch tcp dport 7001 counter'
check "the unprotected connection survives" continues unprotected
check "and still uses the flowtable" grep 'packets 0 ' <(gm1 nft list chain ip firewall watch)

# A later connection must not open a way for cleartext with the same addresses and ports.
netlab_in h1 nft 'add table ip t; add chain ip t o { type filter hook output priority 0; }; add rule ip t o udp dport 9000 udp sport set 9000'
netlab_in wan nft 'add table ip t; add chain ip t o { type filter hook output priority 0; }; add rule ip t o udp dport 9000 udp sport set 9000 ip saddr set 192.168.14.10'
send() { netlab_in "$1" bash -c "for i in 1 2 3; do echo x > /dev/udp/$2/9000; done"; sleep 0.2; }
check "protected datagrams arrive" [ "$(seen h2 eth0 'udp port 9000' send h1 192.168.14.10)" = 3 ]
check "forged replies reach the router" [ "$(seen gm1 wan0 'udp and src 192.168.14.10' send wan 192.168.13.10)" = 3 ]
check "but not the host" [ "$(seen h1 eth0 'udp port 9000' send wan 192.168.13.10)" = 0 ]
check "nor do they cause cleartext" [ "$(seen wan gm1 'udp port 9000' send h1 192.168.14.10)" = 0 ]
warns() { gm-agent -c "$NETLAB_DIR/gm1.conf" show crypto gdoi | grep 'This router.*can offload a protected connection'; }
check "the rule that could still offload one is reported" warns
gm1 nft 'flush chain ip firewall forward
    add rule ip firewall forward meta l4proto { tcp, udp } rt ipsec missing flow add @fast; add rule ip firewall forward ct state invalid drop'
check "until it excludes IPsec" not warns
gm1 nft list ruleset > /tmp/saved
check "the ruleset can be saved and loaded" gm1 nft -c -f /tmp/saved

# Closing the branch also stops connections that the ACL does not mention.
netlab_stop gm1 OPEN
sed -i 's/ fail_close = false;//' "$NETLAB_DIR/gm1.conf"
check "the unprotected connection runs without an agent" continues unprotected
check "gm-agent close" gm1 gm-agent -c "$NETLAB_DIR/gm1.conf" close
check "stops it" [ "$(seen wan gm1 'tcp dst port 7001' sleep 2)" = 0 ]

# Without the netlink interface of connection tracking, the member reports a failure.
modprobe -r nf_conntrack_netlink
echo /bin/false > /proc/sys/kernel/modprobe
start_gm 1
reports() { gm-agent -c "$NETLAB_DIR/gm1.conf" show crypto gdoi | grep 'cannot remove protected connections'; }
check "a sweep that is impossible is reported" netlab_wait 20 reports
modprobe nf_conntrack_netlink
check "and repeated" netlab_wait 20 not reports
suite_end
