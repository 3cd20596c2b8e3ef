# shellcheck shell=bash
# recipes.sh - the recipes of docs/network/firewall.md with xfrm, on the rulesets that recipes_files.sh took from the real firewalls.
# Each blocks UDP port 445 and site 3. Neither a recipe nor the commands that -t suggests may override that.
. /suite/sites.sh
export NETLAB_QUICK=1 CHECK_LOG_BYTES=2000

netlab_up 3 1
netlab_psk > /dev/null
gcm_group # The agent's local probes for a sender ID must pass the firewall too.
for i in 1 2 3; do
    netlab_gm_conf $i 10.1.11.2
done
# The Internet has no route to the LANs, so it answers only masqueraded packets.
netlab_namespace internet
netlab_link wan internet 203.0.113.1/24 internet eth0 203.0.113.2/24
at internet 'route add 10.0.0.0/8 via 203.0.113.1'
# This host has a protected address, but no agent.
netlab_namespace outsider
netlab_link wan outsider 192.168.99.1/24 outsider eth0 192.168.99.2/24
at outsider 'route add default via 192.168.99.1'
# A rekey must not pass as a reply to the registration.
netlab_in gm1 sysctl -qw net.netfilter.nf_conntrack_udp_timeout{,_stream}=1

# shellcheck disable=SC2016
datagrams() { netlab_in "h$1" awk '/^Udp: [0-9]/ { print $3 }' /proc/net/snmp; }
has_more_datagrams() { [ "$(datagrams "$1")" -gt "$2" ]; }
# delivers NAMESPACE SITE [TEXT]: a new UDP flow reaches the site's host. Pings would prove nothing, because ufw forwards them all.
delivers() {
    local before
    before=$(datagrams "$2")
    netlab_in "$1" bash -c "echo '${3:-SECRET!!}' > /dev/udp/$(host "$2")/9"
    netlab_wait 2 has_more_datagrams "$2" "$before"
}
both_ways() { delivers h2 1 && delivers h1 2 && pings 1 2 1; }
for i in 1 2; do
    netlab_in h$i nft 'table ip watch { counter seen { }; chain in { type filter hook input priority 0; udp dport 445-446 counter name seen drop; }; }'
done
# forbidden_arrivals COUNT: of three datagrams that the firewalls block. The pings follow them through the routers.
forbidden_arrivals() {
    netlab_in h1 bash -c "echo > /dev/udp/$(host 2)/445"
    netlab_in h2 bash -c "echo > /dev/udp/$(host 1)/445"
    netlab_in h3 bash -c "echo > /dev/udp/$(host 1)/446"
    pings 3 2 1 && pings 2 1 1 &&
        [ "$(for i in 1 2; do netlab_in h$i nft reset counters; done | awk '$1 == "packets" { sum += $2 } END { print sum }')" = "$1" ]
}
run_suggestions() { netlab_in gm1 bash -exc "$(findings 'the firewall' | grep -oE '(nft|iptables) .*' || echo false)"; }
sends_with() { pings 1 2 1 && [ "$(netlab_count "$NETLAB_DIR/wire.pcap" "esp and src $(host 1) and ip[20:4] = ${1#spi }")" -gt 0 ]; }
findings() { netlab_in gm1 gm-agent -t -c "$NETLAB_DIR/gm1.conf" | grep "^this router: ${1:-}"; }
# The agent has restored its table, and the tracked UDP flows have expired.
is_settled() { netlab_in gm1 awk '/udp/ { exit 1 }' /proc/net/nf_conntrack && netlab_in gm1 nft list tables | grep 'quorate_gdoi0$'; }
load() {
    netlab_in gm1 nft flush ruleset
    if [[ $1 = @(nftables|firewalld).* ]]; then netlab_in gm1 nft -f "/suite/$1"; else netlab_in gm1 iptables-nft-restore "/suite/$1"; fi &&
        netlab_wait 20 is_settled
}

check "without an agent, the outsider reaches the LAN" delivers outsider 1 public
start_all 1 2 3
check "without a firewall, protected traffic passes" netlab_wait 20 both_ways
check "and so does unprotected traffic from the WAN" delivers ks1 1 public
check "and the traffic that the firewalls will block" netlab_wait 10 forbidden_arrivals 3
netlab_capture wire wan gm1
for firewall in nftables iptables firewalld ufw Docker; do
    check "$firewall: the ruleset loads" load $firewall.before
    check "$firewall: it stops protected traffic" not both_ways
    check "$firewall: -t reports that" findings 'the firewall drops'
    if [[ $firewall != @(firewalld|ufw) ]]; then # For these two, -t refers to the recipe.
        check "$firewall: the suggested commands run" run_suggestions
        check "$firewall: they let traffic pass" netlab_wait 10 both_ways
        check "$firewall: they end the findings" not findings
        check "$firewall: they keep the port and the site blocked" forbidden_arrivals 0
    fi
    check "$firewall: the ruleset loads with the recipe" load $firewall.after
    check "$firewall: the group is rekeyed" rolls 1 2 3
    check "$firewall: site 1 sends with the new key" netlab_wait 10 sends_with "$(sends_on 2)"
    check "$firewall: traffic passes both ways" netlab_wait 10 both_ways
    check "$firewall: the port and the site stay blocked" forbidden_arrivals 0
    check "$firewall: -t has no finding" not findings
    check "$firewall: Internet access is masqueraded" netlab_in h1 ping -q -c 1 -W 1 203.0.113.2
    check "$firewall: the LAN is closed to unprotected traffic" not delivers ks1 1 public
    check "$firewall: and to cleartext from a protected address" not delivers outsider 1 public
done
netlab_stop wire
check "the rekeys needed no further registration" [ "$(log_count gm1 GM_REGS_COMPL)" = 1 ]
check "no probe was lost" not log_at_least gm1 'probe was lost' 1
check "the backend was always xfrm" not log_at_least gm1 'user.*selected' 1
check "the capture has ESP" [ "$(esp_packets wire 1 2)" -ge 10 ]
check "and no cleartext" not has_word 'SECRET!!' "$NETLAB_DIR/wire.pcap"

netlab_link internet modem 192.168.1.1/24 gm1 inet0 192.168.1.2/24
at gm1 'route add default via 192.168.1.1 metric 100'
netlab_in gm1 nft 'flush ruleset; table ip nat { chain out { type nat hook postrouting priority 100; oifname inet0 masquerade; }; }'
reaches_modem() { netlab_in "$1" ping -q -c 1 -W 1 192.168.1.1; }
check "a modem inside the ACL is cut off" netlab_wait 10 not reaches_modem gm1
entries=$(findings | sed -n 's/.*add to datapath.deny: //p')
netlab_stop gm1
sed -i "s|^datapath = {|& deny = ( $entries );|" "$NETLAB_DIR/gm1.conf"
netlab_start_gm 1
for node in gm1 h1; do check "with the entries that -t suggests, $node reaches it" netlab_wait 20 reaches_modem $node; done
check "and protected traffic still passes" netlab_wait 20 both_ways
suite_end
