#!/usr/bin/env bash
# docs/network/firewall.md: a router with each of these firewalls, as people set them up, stops its member. "gm-agent -t" says so, the lines of the
# page mend it, and then it says nothing any more.
set -u
E2E=qfw
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/debian_base.sh"
page=$root/docs/network/firewall.md
dir=$NETLAB_DIR

lines_of() { awk -v head="### $1 with \`user\`" '$0 == head { on = 1; next } /^##/ { on = 0 } on && /^```/ { fence++; next } on && fence == 1' "$page"; }
gm1() { netlab_in gm1 "$@"; }
# From outside first: who was sent something may answer anywhere.
ping_h2() { netlab_in h2 ping -q -c 2 -i 0.1 -W 1 192.168.13.10 && netlab_in h1 ping -q -c 2 -i 0.1 -W 1 192.168.14.10; }
stopped() { ! ping_h2 > /dev/null; }
says() { gm1 "$NETLAB_BIN/gm-agent" -t -c "$dir/gm1.conf" > "$dir/said" 2>&1; }
says_nothing() { says; cat "$dir/said"; ! grep '^this router' "$dir/said"; }
says_why() { says; cat "$dir/said"; grep -q "this router: the firewall $1" "$dir/said"; }
rekeys() { "$NETLAB_BIN/gm-agent" -c "$dir/gm1.conf" show crypto gdoi json | jq .rekeys.received; }
heard() { [ "$(rekeys)" -gt "$1" ]; }
hears_rekeys() {
    local before
    before=$(rekeys)
    netlab_ksctl 1 rekey G1 > /dev/null
    netlab_wait 15 heard "$before"
}
apply() { # FIREWALL [COMMAND...]: the page's lines, run by that
    lines_of "$1" > "$dir/$1.lines"
    [ -s "$dir/$1.lines" ] && gm1 "${@:2}" bash -e "$dir/$1.lines"
}
# Each firewall blocks UDP port 445, and this network, which stands for another site.
blocked_site=192.168.14.128/25
forbidden_arrivals() { # COUNT: of two such datagrams. The pings follow them through the routers.
    echo | netlab_in h2 socat -u - UDP:192.168.13.10:445 && echo | netlab_in h2 socat -u - UDP:192.168.13.10:446,bind=192.168.14.200 &&
        ping_h2 > /dev/null && netlab_in h1 nft reset counters | grep "packets $1 "
}
add_blocks() { gm1 "$1" -A "$2" -p udp --dport 445 -j DROP && gm1 "$1" -A "$2" -s $blocked_site -j DROP; } # IPTABLES CHAIN
check_suggestions() { # LABEL
    says
    check "$1: the suggested commands run" gm1 sh -exc "$(grep -oE '(nft|iptables[-a-z]*) .*' "$dir/said" || echo false)"
    check "$1: they admit all but the blocked port and site" forbidden_arrivals 0
    check "$1: they end the findings" says_nothing
}
mended() { # FIREWALL
    check "$1: with the lines of the page hosts answer each other" netlab_wait 10 ping_h2
    check "$1: the port and the site stay blocked" forbidden_arrivals 0
    check "$1: rekeys come" hears_rekeys
    check "$1: gm-agent -t has nothing to say" says_nothing
}

NETLAB_QUICK=1 # a rekey soon after another
eval "default_$(declare -f netlab_gm_conf)" # One fault is disabled forwarding, which the agent would repair.
netlab_gm_conf() { default_netlab_gm_conf "$@" && edit_agents 's/^datapath = {/& enable_forwarding = false;/' "$1"; }
e2e_start 7200 86400
check "without a firewall hosts answer each other" netlab_wait 10 ping_h2
check "and gm-agent -t has nothing to say" says_nothing
netlab_in h2 ip address add 192.168.14.200/24 dev eth0
netlab_in h1 nft 'table ip watch { counter seen { }; chain in { type filter hook input priority 0; udp dport 445-446 counter name seen drop; }; }'
check "and the traffic that the firewalls will block arrives" forbidden_arrivals 2

blocks="udp dport 445 drop; ip saddr $blocked_site drop"
chains="chain site { $blocks; }; chain strict { $blocks; drop; }; chain refuse { ct state established accept; counter; drop; }"
for rules in "policy drop; $blocks" "$blocks; reject" "policy drop; $blocks; return" 'jump site; drop' 'policy drop; goto site' 'jump strict' \
    "${blocks//drop/jump refuse}; jump refuse" 'iifname lan0 jump strict; jump strict'; do
    gm1 nft "table inet t { $chains; chain forward { type filter hook forward priority 0; $rules; }; }"
    check_suggestions "nftables with '$rules'"
    gm1 nft delete table inet t
done
gm1 nft "table inet t { $chains; chain forward { type filter hook forward priority 0; udp dport 23 jump strict; jump strict; }; }"
check "no command is suggested where each position would override a block" says_why 'drops protected traffic .*: chain strict is shared'
gm1 nft delete table inet t
# The first suggested command changes the rule numbers that the second one needs.
for program in iptables iptables-legacy; do
    for ending in '-P FORWARD DROP' '-A FORWARD -j REJECT'; do
        gm1 $program -A FORWARD -i lan0 -j DROP
        add_blocks $program FORWARD
        gm1 sh -c "$program $ending"
        check_suggestions "$program $ending"
        gm1 sh -c "$program -F; $program -P FORWARD ACCEPT"
    done
done

names_bypassed_nat() { says; grep "this router: source NAT to $1 does not apply to protected traffic" "$dir/said"; }
gm1 nft 'add table ip t; add chain ip t n { type nat hook postrouting priority 100; }; add rule ip t n oifname wan0 snat to 192.168.13.99'
gm1 iptables-nft -t nat -A POSTROUTING -o wan0 -s 192.168.13.0/24 -j NETMAP --to 192.168.113.0/24
for to in 192.168.13.99 192.168.113.0; do check "source NAT to $to within the ACL is named" names_bypassed_nat $to; done
gm1 nft 'flush table ip nat; add rule ip t n oifname gdoi0 snat to 192.168.13.99'
check "but not with a rule for gdoi0" says_nothing
gm1 nft 'delete table ip t; delete table ip nat'

gm1 nft 'table inet t { chain output { type filter hook output priority 0; policy drop; }; }'
for why in 'outbound ESP' registrations; do check "dropped output is named: $why" says_why "drops $why to wan0"; done
gm1 sh -ec "$(grep -oE 'nft (add|insert) .*' "$dir/said")"
check "the suggested rules carry traffic" ping_h2
check "and end the findings" says_nothing
gm1 nft 'delete table inet t; table inet t { chain forward { type filter hook forward priority 0; }; }'
names_bypass() { says; grep 'this router: a firewall drop rule .* misses protected traffic .* wan0' "$dir/said"; }
for rule in 'iifname wan0 tcp dport 445' 'oifname wan0 udp dport { 137, 138 }' 'iifname wan0 ip saddr 192.168.14.0/25' 'iifname wan0'; do
    gm1 nft "flush table inet t; add rule inet t forward $rule drop"
    check "a bypassed rule is named: $rule" names_bypass
    gm1 nft "add rule inet t forward ${rule/wan0/gdoi0} drop"
    says
    check "but not once it is repeated for gdoi0" output_lacks misses cat "$dir/said"
done
gm1 nft 'flush table inet t; table inet t { chain forward { iifname wan0 ip saddr 192.168.13.0/24 drop
    iifname wan0 ip saddr 203.0.113.0/24 drop; iifname gdoi0 accept; iifname wan0 drop; }; }'
check "nor are anti-spoofing rules, or a catch-all that the manual's rule overrides" says_nothing
gm1 nft delete table inet t
for match in '--dport 445' '-m multiport --dports 139,445'; do
    gm1 sh -c "iptables-legacy -A FORWARD -i wan0 -p tcp $match -j DROP"
    check "a bypassed iptables rule is named: $match" names_bypass
    gm1 iptables-legacy -F
done

gm1 nft -f - << 'NFT'
table inet filter {
    chain input {
        type filter hook input priority 0; policy drop
        ct state vmap { established : accept, related : accept, invalid : drop }
        iifname "lo" accept
        ip protocol icmp accept
        tcp dport { 22, 80 } accept
    }
    chain forward {
        type filter hook forward priority 0; policy drop
        ct state established,related accept
        udp dport 445 drop
        ip saddr 192.168.14.128/25 drop
        iifname "lan0" oifname "wan0" accept
    }
}
table ip nat {
    chain postrouting {
        type nat hook postrouting priority 100
        oifname "wan0" masquerade
    }
}
NFT
check "nftables: it stops them" stopped
for why in 'drops ESP from wan0' 'drops rekeys' 'drops protected traffic from lan0 to gdoi0' 'drops protected traffic from gdoi0 to lan0'; do
    check "nftables: gm-agent -t: the firewall $why" says_why "$why"
done
ask() { "$NETLAB_BIN/gm-agent" -c "$dir/gm1.conf" "$@"; }
gm1 nft 'add set inet filter bad { type ipv4_addr; flags timeout; }; insert rule inet filter input ip saddr @bad drop'
awk 'BEGIN { print "add element inet filter bad {"
    for (i = 0; i < 300000; i++) printf "100.%d.%d.%d,\n", 64 + i / 65536, i / 256 % 256, i % 256; print "}" }' > "$dir/blocklist"
check "nftables: a blocklist of 300,000 addresses loads" gm1 nft -f "$dir/blocklist"
check "explain still names the rule in time" grep 'the firewall drops ESP' <(ask explain)
check "a status query does not inspect the firewall" output_lacks firewall ask show crypto gdoi
check "nftables: the lines are good" apply nftables
mended nftables
# Sites that keep the user backend may have only these rules, which drop cleartext between lan0 and wan0.
gm1 nft -f - << 'NFT'
flush table inet filter
insert rule inet filter input iifname wan0 udp dport 848 accept
insert rule inet filter input iifname wan0 meta l4proto esp accept
insert rule inet filter forward iifname lan0 oifname gdoi0 accept
insert rule inet filter forward iifname gdoi0 oifname lan0 accept
insert rule ip nat postrouting oifname wan0 meta l4proto esp accept
NFT
check "nftables: the rules for the user backend alone carry protected traffic" ping_h2
gm1 nft delete table inet filter
gm1 nft delete table ip nat

gm1 iptables -P INPUT DROP
gm1 iptables -P FORWARD DROP
gm1 iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
gm1 iptables -A INPUT -p tcp --dport 22 -j ACCEPT
gm1 iptables -A FORWARD -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
add_blocks iptables FORWARD
gm1 iptables -A FORWARD -i lan0 -o wan0 -j ACCEPT
gm1 iptables -t nat -A POSTROUTING -o wan0 -j MASQUERADE
check "iptables: it stops them" stopped
check "iptables: gm-agent -t says so" says_why 'drops ESP from wan0: iptables'
check "iptables: the lines are good" apply iptables
mended iptables
gm1 nft delete table ip filter
gm1 nft delete table ip nat

# The kernel keeps the rules of the old programs elsewhere.
old() { gm1 iptables-legacy "$@"; }
old -P FORWARD DROP
add_blocks iptables-legacy FORWARD
old -N GUESTS
old -A GUESTS -i guest+ -j ACCEPT
old -A GUESTS -j REJECT
old -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
old -A INPUT ! -i lo -g GUESTS
old -t nat -A POSTROUTING -s 192.168.13.0/24 -o wan0 -j MASQUERADE
check "iptables-legacy: it stops them" stopped
for why in 'drops ESP from wan0: iptables-legacy -t filter -I GUESTS 2' 'drops protected traffic from gdoi0 to lan0'; do
    check "iptables-legacy: gm-agent -t: the firewall $why" says_why "$why"
done
lines_of iptables | sed 's/^iptables/iptables-legacy/' > "$dir/old.lines"
check "iptables-legacy: the lines are good" gm1 bash -e "$dir/old.lines"
check "iptables-legacy: -t reports the catch-all that precedes them" says_why 'drops ESP from wan0'
check_suggestions iptables-legacy
check "iptables-legacy: hosts answer each other" netlab_wait 10 ping_h2
check "iptables-legacy: gm-agent -t has nothing to say" says_nothing
old -P FORWARD ACCEPT
old -F
old -t nat -F
check "without a firewall they go on" netlab_wait 10 ping_h2

# What is no firewall, and stops them as well.
says_line() { says; cat "$dir/said"; grep -q "this router: $1" "$dir/said"; }
shows_line() { "$NETLAB_BIN/gm-agent" -c "$dir/gm1.conf" show crypto gdoi | grep "This router *: $1"; }
gm1 sysctl -qw net.ipv4.ip_forward=0
check "no forwarding: it stops them" stopped
for who in says_line shows_line; do check "$who: no forwarding" $who 'net.ipv4.ip_forward is 0'; done
gm1 sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.lan0.forwarding=0
check "none from the LAN: show says so" shows_line 'net.ipv4.conf.lan0.forwarding is 0'
key_server_knows() { netlab_api 1 /v1/groups/G1/members | json_test '.members[] | select(.identity == "10.1.13.2") | .last_failure | test("forward")'; }
check "and the key server" netlab_wait 15 key_server_knows
gm1 sysctl -qw net.ipv4.conf.lan0.forwarding=1
gm1 ip rule add pref 200 iif lan0 lookup 100
gm1 nft -f - << 'NFT'
table ip edge {
    chain forward { type filter hook forward priority 0; oifname "gdoi0" accept; oifname "wan0" drop; }
    chain postrouting { type nat hook postrouting priority 100; oifname "wan0" masquerade; }
}
NFT
check "a policy rule with an empty table is no conflict" says_nothing
gm1 ip route add default via 10.1.13.1 table 100
check "a policy rule that selects an uplink: the firewall stops them" netlab_wait 5 stopped
check "gm-agent -t says so" says_why 'drops protected traffic under policy rule 200 from lan0 to wan0'
check "the suggested rule is valid" gm1 sh -ec "$(grep -oE 'nft (add|insert) .*' "$dir/said")"
check "with it, hosts answer each other despite masquerading" ping_h2
check "and gm-agent -t has nothing to say" says_nothing
gm1 nft delete table ip edge
gm1 ip rule del pref 200
netlab_link gm1 modem0 192.168.8.2/24 wan modem0 192.168.8.1/24
gm1 ip route add 198.51.100.0/24 via 192.168.8.1
check "an unlisted interface that may be an uplink is named" says_line 'protected traffic is blocked on modem0: .* interface lan modem0'
gm1 ip link del modem0

# Those that come as programs: in a Debian of their own, with the router's network. It is made once for a checkout.
tree=$dir/tree
inside() { netlab_in gm1 chroot "$tree" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C DBUS_SYSTEM_BUS_ADDRESS=unix:path=/run/bus "$@"; }
firewalls() {
    local tar=$root/build/test-firewalls.tar
    mkdir "$tree"
    if [ ! -s "$tar" ]; then
        debian_base "$dir/base.log" && tar -C "$tree" -xf "$root/build/test-base.tar" || return 1
        cp /etc/resolv.conf "$tree/etc/resolv.conf"
        [ ! -s /etc/hosts ] || cp /etc/hosts "$tree/etc/hosts"
        chroot "$tree" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive LC_ALL=C sh -c \
            'apt-get update && apt-get install -y --no-install-recommends ufw firewalld iptables conntrack dbus' > "$dir/install.log" 2>&1 || return 1
        rm -f "$tree"/var/cache/apt/archives/*.deb
        tar -C "$tree" --numeric-owner -cf "$tar.$$" . && mv "$tar.$$" "$tar"
    else
        tar -C "$tree" -xf "$tar"
    fi
    mount -t proc proc "$tree/proc"
}
# Nothing may be mounted below the directory when it is deleted.
unmount() { awk -v below="$dir/" 'index($2, below) == 1 { print $2 }' /proc/mounts | sort -r | while read -r at; do umount -l "$at"; done; }
clean() {
    netlab_down
    unmount
}
trap clean EXIT
finish() { clean; e2e_end; }
# Flows that the last firewall let pass.
forget_flows() { inside conntrack -F > /dev/null 2>&1; }
stopped_by() { forget_flows; stopped; }
page_inside() { # FIREWALL: its lines
    lines_of "$1" > "$tree/$1.lines"
    [ -s "$tree/$1.lines" ] && inside bash -ex "/$1.lines"
}
require "a Debian with the other firewalls" firewalls

sed -i 's/^IPV6=.*/IPV6=no/' "$tree/etc/default/ufw" # the namespace has none
inside sh -c "ufw route deny to any port 445 proto udp; ufw route deny from $blocked_site" > /dev/null
check "ufw: enabled" inside ufw --force enable
check "ufw: it stops them" stopped_by
check "ufw: gm-agent -t says so" says_why 'drops ESP from wan0: add the rules for ufw'
check "ufw: the lines are good" page_inside ufw
forget_flows
mended ufw
inside ufw disable > /dev/null
gm1 nft delete table ip filter

cat > "$tree/bus.conf" << CONF
<busconfig><type>system</type><listen>unix:path=/run/bus</listen><auth>EXTERNAL</auth>
<policy context="default"><allow user="*"/><allow own="*"/><allow send_type="method_call"/><allow send_type="signal"/><allow send_destination="*"/>
<allow send_requested_reply="true"/><allow receive_requested_reply="true"/></policy></busconfig>
CONF
start_inside() { netlab_start "$1" gm1 chroot "$tree" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C DBUS_SYSTEM_BUS_ADDRESS=unix:path=/run/bus "${@:2}"; }
start_inside bus dbus-daemon --nofork --config-file=/bus.conf
netlab_wait 10 test -S "$tree/run/bus"
start_inside firewalld firewalld --nofork --nopid
check "firewalld: runs" netlab_wait 30 inside timeout 5 firewall-cmd --state
inside firewall-cmd --permanent --zone=external --add-interface=wan0 > /dev/null
inside firewall-cmd --permanent --zone=internal --add-interface=lan0 > /dev/null
echo "<policy target='CONTINUE'><ingress-zone name='ANY'/><egress-zone name='ANY'/><rule><port port='445' protocol='udp'/><drop/></rule>
    <rule family='ipv4'><source address='$blocked_site'/><drop/></rule></policy>" > "$tree/etc/firewalld/policies/blocks.xml"
check "firewalld: set up" inside firewall-cmd --reload
check "firewalld: it stops them" stopped_by
check "firewalld: gm-agent -t says so" says_why 'drops ESP from wan0: add the rules for firewalld'
check "firewalld: the lines are good" page_inside firewalld
forget_flows
mended firewalld
netlab_stop firewalld
netlab_stop bus
gm1 nft flush ruleset

if command -v dockerd > /dev/null; then
    gm1 sysctl -qw net.ipv4.ip_forward=0 # it switches forwarding on, and then drops by default
    nsenter --net="/run/netns/$(netlab_ns gm1)" dockerd --data-root "$dir/docker" --exec-root "$dir/docker.exec" --pidfile "$dir/dockerd.own" \
        -H "unix://$dir/docker.sock" > "$dir/dockerd.log" 2>&1 &
    echo $! > "$dir/dockerd.pid"
    check "Docker: runs" netlab_wait 40 env HOME="$dir" docker -H "unix://$dir/docker.sock" info
    add_blocks iptables FORWARD
    check "Docker: it stops them" stopped_by
    check "Docker: gm-agent -t says so" says_why 'drops protected traffic from lan0 to gdoi0'
    check "Docker: the lines are good" apply Docker
    forget_flows
    mended Docker
    netlab_stop dockerd
else
    echo "# Docker is not installed"
fi

netlab_stop gm1
sed -i 's|^datapath = {|& fail_close_allow = ({ src = "192.168.13.0/24"; dst = "198.51.100.0/24"; }, { src = "192.168.13.0/24"; dst = "0.0.0.0/0"; });|' "$dir/gm1.conf"
check "-t names an allow entry that overlaps the stored ACL" says_line 'datapath.fail_close_allow entry 2 overlaps'
check "and no other" output_lacks 'entry 1' cat "$dir/said"
netlab_start_gm 1
check "so does the status" netlab_wait 10 shows_line 'datapath.fail_close_allow entry 2 overlaps'
check "and the log, once" [ "$(e2e_log_count gm1 'GM_ROUTER.*overlaps')" = 1 ]
clean
e2e_end
