# shellcheck shell=bash
# Runs the commands of docs/network/vxlan.md on a network that does not route the LANs. Site 13 is behind NAT, and site 14 masquerades its hosts.
# tests/e2e/agent/vxlan.sh and tests/vm/guest/vxlan.sh call vxlan_test, so this file uses only programs that the virtual machines have.
vxlan_payload=4d41524b45442121 # MARKED!!

# vxlan_block N: the page's Nth block of commands, with its files in the test's directory.
vxlan_block() {
    awk -v wanted="$1" '/^ *```/ { code = /```sh$/ && ++count == wanted; indent = index($0, "`"); next } code { print substr($0, indent) }' "$vxlan_page" |
        sed -e "s#/etc/quorate#$NETLAB_DIR#g" -e "s#/usr/local/sbin#$NETLAB_DIR#g" -e "s#/etc/nftables#$NETLAB_DIR/nftables#" | grep .
}
vxlan_run() { [ -n "$2" ] && netlab_in "$1" env "PATH=$NETLAB_DIR:$NETLAB_BIN:$PATH" bash -ec "$2"; } # NAMESPACE COMMANDS
vxlan_ip() { netlab_in "$1" ip -batch - <<< "${2//; /$'\n'}"; }                                        # NAMESPACE 'COMMAND; COMMAND'
vxlan_overlay_up() { vxlan_run "$1" "$(vxlan_block 3 | sed "s/13/$2/")"; }                             # NAMESPACE SITE

# vxlan_reload: reloads the firewalls of both routers. Debian's file begins with "flush ruleset".
vxlan_reload() { netlab_in gm1 nft -f "$NETLAB_DIR/nftables.conf" && netlab_in gm2 nft -f "$NETLAB_DIR/nftables.conf" && vxlan_masquerade gm2; }
vxlan_masquerade() { netlab_in "$1" nft 'table ip nat { chain out { type nat hook postrouting priority 100; oifname wan0 masquerade; }; }'; }

vxlan_network() {
    local name
    mkdir -p "$NETLAB_DIR"
    for name in wan nat outsider ks1 gm1 gm2 h1 h2; do netlab_namespace $name; done
    netlab_link wan ks1 198.51.100.1/25 ks1 wan0 198.51.100.11/25
    netlab_link wan outsider 198.51.100.129/25 outsider wan0 198.51.100.130/25
    netlab_link wan nat 203.0.113.1/24 nat wan0 203.0.113.13/24
    netlab_link wan gm2 192.0.2.1/24 gm2 wan0 192.0.2.14/24
    netlab_link nat lan0 172.31.0.1/24 gm1 wan0 172.31.0.2/24
    netlab_link gm1 lan0 192.168.13.1/24 h1 eth0 192.168.13.10/24
    netlab_link gm2 lan0 192.168.14.1/24 h2 eth0 192.168.14.10/24
    for name in ks1:198.51.100.1 outsider:198.51.100.129 nat:203.0.113.1 gm2:192.0.2.1 gm1:172.31.0.1 h1:192.168.13.1 h2:192.168.14.1; do
        vxlan_ip "${name%:*}" "route add default via ${name#*:}" || return
    done
    for name in wan nat gm1 gm2; do netlab_in $name sysctl -qw net.ipv4.ip_forward=1; done
    echo 'flush ruleset' > "$NETLAB_DIR/nftables.conf"
    vxlan_masquerade nat && vxlan_masquerade gm2 || return
    netlab_in nat nft 'table ip nat { chain in { type nat hook prerouting priority -100; iifname wan0 udp dport 4789 dnat to 172.31.0.2; }; }'
}

vxlan_start_server() {
    NETLAB_QUICK=1 netlab_ksd_conf 1
    sed -i -e 's/10\.1\.11\.2/10.9.0.11/' -e '/^psk =/d' -e '/^ *members =/d' -e 's/algorithm = "rsa"; bits = 2048;/algorithm = "ecdsa256";/' \
        -e 's/ activation_s = 1; deactivation_s = 2;/ activation_s = 3; deactivation_s = 3;/' "$NETLAB_DIR/ksd1.conf"
    echo 'cluster = { listen = "10.9.0.11"; };' >> "$NETLAB_DIR/ksd1.conf"
    netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf" --init
    netlab_wait 60 netlab_ksctl 1 show readyz
}

# vxlan_enrol N BACKEND: the test starts the agent itself, so it omits --start.
vxlan_enrol() {
    local conf=$NETLAB_DIR/gm$1.conf printed
    printed=$(vxlan_run ks1 "$(vxlan_block 5 | sed "s/13/$((12 + $1))/")") && [[ $printed =~ qe1[^\ ]+ ]] || return 1
    vxlan_run "gm$1" "$(vxlan_block 6 | sed "s#qe1\.\.\.#${BASH_REMATCH[0]}#; s#--start#--backend $2#; s#gm-agent#& -c $conf#")" |
        grep 'WAN: overlay0; LAN: lan0' || return 1
    sed -i "s|/run/quorate/gm-agent.sock|$NETLAB_DIR/gm$1.sock|" "$conf"
    echo "state_file = \"$NETLAB_DIR/gm$1.state\";" >> "$conf"
    netlab_start_gm "$1"
    netlab_wait 60 grep -q INSTALL_POLICIES_SUCCESS "$NETLAB_DIR/gm$1.log"
}

vxlan_ping() { netlab_in "$1" ping -n -q -c 1 -W 1 -p $vxlan_payload "${@:2}" > /dev/null 2>&1; } # NAMESPACE OPTION... ADDRESS
vxlan_echoes() { netlab_in "$1" awk '/^Icmp: In/ { for (i = 1; $i != "InEchos"; i++); getline; print $i }' /proc/net/snmp; }
# vxlan_arrivals RECEIVER SENDER PING_ARGUMENT...: prints how many of the sender's pings arrive, whether or not they are answered.
vxlan_arrivals() {
    local before
    before=$(vxlan_echoes "$1") && [ -n "$before" ] || return
    vxlan_ping "${@:2}"
    echo $(($(vxlan_echoes "$1") - before))
}
vxlan_agent() { netlab_in "gm$1" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" "${@:2}"; } # N ARGUMENT...
vxlan_has_no_conflict() { vxlan_agent "$1" -t 2>&1 | awk '{ print } /is fine/ { fine = 1 } /^this router:/ { bad = 1 } END { exit bad || !fine }'; }
vxlan_tcp() { netlab_in h1 timeout 60 iperf3 -c 192.168.14.10 -n 1M; }
vxlan_count() { netlab_count "$NETLAB_DIR/underlay.pcap" "$1"; }
vxlan_cleartext() { strings "$NETLAB_DIR/$1.pcap" | grep -c 'MARKED!!'; }
vxlan_spi() { tcpdump -n -r "$NETLAB_DIR/underlay.pcap" 2> /dev/null | grep -o '192.168.13.10 > 192.168.14.10: ESP(spi=0x[0-9a-f]*' | sort -u; }
vxlan_uses_second_key() { vxlan_ping h1 192.168.14.10 && [ "$(vxlan_spi | wc -l)" = 2 ]; }

vxlan_test() { # PAGE BACKEND
    local site
    vxlan_page=$1
    check "the network is up" vxlan_network
    check "guide: list the sites" vxlan_run ks1 "$(vxlan_block 1)"
    check "guide: install the script" vxlan_run ks1 "$(vxlan_block 2)"
    check "the firewall loads before the script's first run" vxlan_reload
    for site in ks1:11 gm1:13 gm2:14; do check "guide: the overlay starts on ${site%:*}" vxlan_overlay_up "${site%:*}" "${site#*:}"; done
    for site in gm1 gm2; do check "guide: $site reaches the key server" netlab_wait 5 vxlan_run $site "$(vxlan_block 4)"; done
    check "the firewalls are reloaded" vxlan_reload
    netlab_capture early wan any -Q in
    check "before enrolment, the hosts cannot reach each other" test "$(vxlan_arrivals h2 h1 192.168.14.10)" = 0
    netlab_stop early
    check "and their packets stay off the Internet" test "$(vxlan_cleartext early)" = 0
    check "the key server starts on the overlay" vxlan_start_server
    for site in 1 2; do check "guide: gm$site enrols and registers" vxlan_enrol $site "$2"; done
    [ "$failed" = 0 ] || return

    check "the hosts keep their Internet access" vxlan_ping h2 198.51.100.130
    netlab_capture underlay wan any -Q in
    check "the hosts reach each other" netlab_wait 20 vxlan_ping h1 192.168.14.10
    check "the routers reach the other LAN" vxlan_ping gm1 -I 192.168.13.1 192.168.14.10
    for site in 1 2; do
        check "gm$site passes its own diagnosis" netlab_wait 20 vxlan_agent $site explain
        check "and finds no conflict with the firewall" vxlan_has_no_conflict $site
    done
    check "a rekey is accepted" netlab_ksctl 1 rekey G1
    check "the site behind NAT switches to the new key" netlab_wait 30 vxlan_uses_second_key
    check "full-size packets pass" netlab_wait 10 vxlan_ping h2 -s 1472 192.168.13.10
    netlab_start iperf h2 iperf3 -s
    check "TCP passes" netlab_wait 10 vxlan_tcp
    check "the script can be repeated" vxlan_overlay_up gm1 13
    check "and traffic still passes" netlab_wait 5 vxlan_ping h1 192.168.14.10
    check "the firewalls are reloaded under the agents" vxlan_reload
    check "and traffic passes afterwards" netlab_wait 20 vxlan_ping h1 192.168.14.10

    vxlan_ip h1 'address add 172.20.0.10/32 dev eth0'
    check "traffic outside the ACL stays out of the overlay" test "$(vxlan_arrivals h2 h1 -I 172.20.0.10 192.168.14.10)" = 0
    for site in 1 2; do
        vxlan_ip gm$site 'link set overlay0 down'
        check "with gm$site's overlay down, nothing arrives" test "$(vxlan_arrivals h$((3 - site)) h$site -c 3 -i 0.3 192.168.$((15 - site)).10)" = 0
        vxlan_ip gm$site 'link delete overlay0'
        check "nor when it is deleted" test "$(vxlan_arrivals h$((3 - site)) h$site -c 3 -i 0.3 192.168.$((15 - site)).10)" = 0
        check "the script restores it" vxlan_overlay_up gm$site $((12 + site))
        check "and traffic resumes" netlab_wait 30 vxlan_ping h1 192.168.14.10
    done
    netlab_stop underlay
    check "the Internet carried VXLAN" test "$(vxlan_count 'udp port 4789')" -gt 20
    check "it carried no fragments" test "$(vxlan_count 'ip[6:2] & 0x3fff != 0')" = 0
    check "and no cleartext" test "$(vxlan_cleartext underlay)" = 0

    check "an unlisted host starts the same overlay" vxlan_overlay_up outsider 11
    check "its packets are dropped" test "$(vxlan_arrivals gm2 outsider 10.9.0.14)" = 0
    # The key server's machine stands in for a sender that forges a listed address.
    netlab_in ks1 nft delete table inet overlay
    vxlan_ip ks1 'address add 192.168.99.1/32 dev lo'
    netlab_capture forged wan ks1
    check "a forger's cleartext with protected addresses is dropped" test "$(vxlan_arrivals h2 ks1 -I 192.168.99.1 192.168.14.10)" = 0
    check "so is its cleartext with other addresses" test "$(vxlan_arrivals h2 ks1 192.168.14.10)" = 0
    netlab_in gm2 nft delete table inet overlay
    check "without the firewall, the agent still drops the former" test "$(vxlan_arrivals h2 ks1 -I 192.168.99.1 192.168.14.10)" = 0
    check "but the latter reaches the LAN" test "$(vxlan_arrivals h2 ks1 192.168.14.10)" = 1
    check "and the unlisted host reaches the router" test "$(vxlan_arrivals gm2 outsider 10.9.0.14)" = 1
    netlab_stop forged
    check "a capture does show cleartext" test "$(vxlan_cleartext forged)" -gt 0
}
