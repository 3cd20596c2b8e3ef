# shellcheck shell=bash
# firewall.sh - docs/network/firewall.md for the kernel's IPsec: a router's own firewall and NAT stop its member, "gm-agent -t" says so, and the
# lines of the page mend it. Then the branch is shaken (shaken.sh), ROUNDS=N times. CIPHER=aes256-gcm16 does it all with AES-GCM.
# Checks "The branch encrypts, and changes nothing else" (docs/security/model.md): firewall and link changes leak no cleartext.
. /suite/sites.sh

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf "${CIPHER:=aes256-sha256}"
# The key server is reached by either uplink, and from either address.
sed -i -e 's/sid_bits = 16;/sid_bits = 8;/' -e 's|peer = "10.1.0.0/16"|peer = "10.0.0.0/8"|' -e 's|members = \[|members = [ "10.2.13.0/24",|' "$NETLAB_DIR/ksd1.conf"
for i in 1 2; do
    netlab_gm_conf $i 10.1.11.2
done
netlab_link wan gm1b 10.2.13.1/24 gm1 wan1 10.2.13.2/24
sed -i 's/wan = "wan0"/wan = [ "wan0", "wan1" ]/; s/address = "10.1.13.2"; //' "$NETLAB_DIR/gm1.conf"
echo "report_interval_s = 5;" >> "$NETLAB_DIR/gm1.conf"
edit_agents 's/ enable_forwarding = true;//; s/^datapath = {/& enable_forwarding = false;/' 1 # One fault is disabled forwarding, which the agent would repair.
start_all 1 2
gm1() { netlab_in gm1 "$@"; }
page() { awk -v head="## $1" '$0 == head { on = 1; next } /^## / { on = 0 } on && /^```/ { fence++; next } on && fence == 1' /suite/firewall.md; }
says() { gm1 gm-agent -t -c "$NETLAB_DIR/gm1.conf"; }
says_why() { says | grep "this router: the firewall $1"; }
says_nothing() { says; ! says | grep '^this router'; }
both_ways() { pings 2 1 && pings 1 2; }
check "ping, both ways" netlab_wait 10 both_ways
check "gm-agent -t has nothing to say" says_nothing
status_is() { gm1 gm-agent -c "$NETLAB_DIR/gm1.conf" status > /tmp/status; grep -q "$1" /tmp/status; }
check "the member is healthy" netlab_wait 10 status_is '^State: *healthy'

# ESP leaves through the uplink that the routing rules choose for the cleartext, with the same mark and priority.
ip -n q-gm1 route add default via 10.2.13.1 table 100
gm1 nft -f - << 'NFT'
table ip ways {
    chain pre {
        type filter hook prerouting priority mangle
        udp dport 7001 meta mark set 0x81000020
        udp dport 7002-7004 meta mark set 0x20
    }
    chain post {
        type filter hook postrouting priority 110
        udp dport 7001 meta priority set 1:10
        udp dport 7003 meta mark set 7
    }
    chain last { type filter hook postrouting priority 500; }
}
NFT
datagram() { netlab_in h1 bash -c "echo x > /dev/udp/192.168.14.10/$1"; }
counted() { gm1 nft list chain ip ways last | grep 'packets [1-9]'; }
leaves() { # PORT UPLINK MATCH...: the datagram's ESP matches after all of the agent's chains.
    gm1 nft "flush chain ip ways last; add rule ip ways last ip protocol esp ip saddr 192.168.13.10 oifname $2 ${*:3} counter"
    datagram "$1" && counted
}
soon() { netlab_wait 5 "$@"; }
check "ESP keeps all bits of the mark, and the priority" leaves 7001 wan0 meta mark 0x81000020 meta priority 1:10
at gm1 'rule add pref 200 fwmark 0x20 lookup 100'
check "ESP follows a rule on the mark" soon leaves 7002 wan1 meta mark 0x20
check "even if the mark changes after routing" soon leaves 7003 wan1 meta mark 7
at gm1 'rule add pref 190 ipproto 17 dport 7004-7005 lookup 101; rule add pref 191 ipproto 17 dport 7005 lookup 100'
check "ESP follows a rule on ports, past one whose table is empty" soon leaves 7005 wan1 meta mark 0
check "and a later rule on the mark" leaves 7004 wan1 meta mark 0x20
check "other marked traffic keeps its uplink" leaves 7001 wan0 meta mark 0x81000020 meta priority 1:10
check "and so does unmarked traffic" leaves 7000 wan0
at gm1 'rule add pref 195 iif lan0 lookup 100'
check "ESP follows a rule on the input interface" soon leaves 7000 wan1
check "and hosts reach each other" both_ways
check "gm-agent -t has nothing to say" says_nothing
check "the ruleset can be saved and loaded" gm1 bash -c 'nft list ruleset > /tmp/saved && nft -c -f /tmp/saved'
at gm1 'rule add pref 196 not iif lan0 lookup 101'
check "gm-agent -t reports a rule that ESP cannot follow" grep 'policy rule with priority 196 ' <(says)
for priority in 190 191 195 196 200; do at gm1 "rule del pref $priority"; done
no_copies() { ! ip -n q-gm1 rule | grep 'fwmark 0xa'; }
check "the agent removes its copies of the rules" soon no_copies
check "ESP returns to the first uplink" leaves 7002 wan0 meta mark 0x20
gm1 nft delete table ip ways

gm1 nft 'table ip t { chain out { type filter hook output priority 0; udp dport 9 drop; ct state new,established accept; ip protocol esp drop; }
    chain through { type filter hook forward priority 0; oifname wan1 tcp dport 445 drop; }; }'
check "an output rule stops ESP, which is untracked" not pings 1 2
check "gm-agent -t reports it" says_why 'drops outbound ESP'
check "and the rule that would stop the sender ID probes" says_why 'drops the probes that AES-GCM sends'
check "and a drop rule that names the second uplink" grep 'misses protected traffic to wan1, which appears on wan0' <(says)
gm1 nft delete table ip t

gm1 sysctl -qw net.ipv4.ip_forward=0
check "gm-agent -t: nothing is forwarded" bash -c "ip netns exec q-gm1 gm-agent -t -c $NETLAB_DIR/gm1.conf | grep 'this router: net.ipv4.ip_forward is 0'"
gm1 sysctl -qw net.ipv4.ip_forward=1
gm1 nft -f - << 'NFT'
table inet filter {
    chain input {
        type filter hook input priority 0; policy drop
        ct state established,related accept
        iifname "lo" accept
        ip protocol icmp accept
    }
    chain forward {
        type filter hook forward priority 0; policy drop
        ct state established,related accept
    }
    chain output { type filter hook output priority 0; }
    chain classes {
        type filter hook postrouting priority 110
        meta mark set 0x7 meta priority set 1:7
    }
}
table ip nat {
    chain postrouting {
        type nat hook postrouting priority 100
        oifname { "wan0", "wan1" } masquerade
    }
}
NFT
check "a firewall stops them" not both_ways
check "the member has failed" netlab_wait 40 status_is '^State: *failed'
for why in 'drops ESP from wan0' 'drops rekeys' 'drops protected traffic from lan0 to wan0' 'drops protected traffic from wan0 to lan0' 'masquerades'; do
    check "gm-agent -t: the firewall $why" says_why "$why"
done
gm1 nft 'add chain inet filter pings; insert rule inet filter input jump pings; add rule inet filter pings meta l4proto esp accept
    insert rule inet filter forward jump pings; add chain ip nat pings; insert rule ip nat postrouting jump pings; add rule ip nat pings accept'
check "the router itself answers" netlab_wait 10 netlab_in h2 ping -q -c 1 -W 2 192.168.13.1
check "which does not clear the alarm" netlab_wait 20 status_is '(router-blocks)'
gm1 nft add rule inet filter pings ip protocol icmp accept
is_overruled() { pings 1 2 1 && status_is '(router-advice)' && ! grep '(router-blocks)' /tmp/status; }
check "forwarded traffic does" netlab_wait 20 is_overruled
gm1 nft 'flush chain inet filter pings; flush chain ip nat pings'
page nftables | sed -n 's/^\(add\|insert\) /nft &/p' > /tmp/lines
check "the page has lines" test -s /tmp/lines
sed 's/wan0/wan1/g' /tmp/lines > /tmp/lines1
check "which are good" gm1 bash -ec '. /tmp/lines; . /tmp/lines1'
check "hosts answer each other" netlab_wait 10 both_ways
check "the member is healthy again" netlab_wait 60 status_is '^State: *healthy'
check "gm-agent -t has nothing to say" says_nothing
gm1 nft 'add table inet stateful; add chain inet stateful forward { type filter hook forward priority 10; policy drop; }
    add rule inet stateful forward ct state established,related accept; add rule inet stateful forward iifname "lan0" accept'
check "a firewall that admits replies is only a note at an idle site" netlab_wait 60 status_is '(router-advice)'
is_blocked() { ! pings 2 1 1 && status_is '(router-blocks)'; }
check "but a fault once another site sends" netlab_wait 40 is_blocked
gm1 nft delete table inet stateful
check "until it is removed" netlab_wait 60 status_is '^State: *healthy'
# The masquerade changes what the kernel's policies no longer stop, and behind it nothing looks protected.
held 1
gm1 ip xfrm policy flush
own() { ! gm1 ping -q -c 3 -i 0.1 -W 0.2 -p $payload -I 192.168.13.1 192.168.14.10; }
check "without the kernel's policies nothing leaves masqueraded" [ "$(seen wan any 'dst host 192.168.14.10 and not ip proto 50' own)" = 0 ]
let_go 1 "$policies"
check "which the agent puts back" netlab_wait 10 both_ways
. /suite/shaken.sh

netlab_stop gm1
sed -i 's/^datapath = {/& probe = [ "192.168.14.10" ];/' "$NETLAB_DIR/gm1.conf"
netlab_start_gm 1
path_is_clear() { gm1 gm-agent -c "$NETLAB_DIR/gm1.conf" show crypto gdoi gm path --json | grep -q '"verdict": "clear"'; }
check "probes are answered" netlab_wait 90 path_is_clear
suite_end
