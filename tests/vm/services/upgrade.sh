# shellcheck shell=bash
# upgrade.sh - sourced by suite.sh: dpkg upgrades site 1 from the previous release while hosts and the router send.
# Site 2 keeps running that release. The long form also downgrades, and compares the kernel state with that of a clean start.
runs_installed_program() { registered && [ "/proc/$(main_pid)/exe" -ef /usr/sbin/gm-agent ]; }
dpkg_in_site() { nsenter --net=/run/netns/q-gm1 dpkg "$@"; }
install_package() { dpkg -i "/suite/$1.deb" > /tmp/dpkg.out 2>&1; } # As an operator does, outside the unit's namespace.
router_pings() { reach gm1 -I 192.168.13.1 "$(host 2)"; }
both_ping() { pings 1 2 && router_pings; }
# Omits what depends on history: the agent alternates between two ranges of priorities, and keeps a route of another scope.
kernel_state() {
    { at gm1 'rule show; route show table all; xfrm policy list'; gm1 ip -6 rule; gm1 nft -s list ruleset; gm1 ls /sys/class/net; } |
        sed -E '/set probes/,/^\t}/d; s/(dir out priority) [0-9]+/\1/; s/^84[0-9]{2}://; s/goto 84[0-9]{2}/goto/; s/ scope link//' | sort
}
state_is() { kernel_state | diff "$1" -; }

start_release() { # BACKEND
    sed -i "s/backend = \"[a-z]*\"/backend = \"$1\"/" /etc/quorate/gm-agent.conf
    rm -rf /run/quorate/* /var/lib/quorate-gm/*
    check "$label: the release is installed" dpkg_in_site -i /suite/previous.deb
    systemctl daemon-reload
    systemctl start gm-agent
    check "$label: it carries traffic" netlab_wait 15 pings 1 2
}

is_held() { grep "gm-agent.service: $1" /tmp/dpkg.out && grep 'then run: systemctl restart gm-agent.service' /tmp/dpkg.out; } # REASON
hold_restart() {
    local before
    before=$(main_pid)
    check "$label: the package is unpacked" dpkg --unpack /suite/new.deb
    echo 'no_such_setting = true;' >> /etc/quorate/gm-agent.conf
    check "$label: and configured with a file that it rejects" sh -c 'dpkg --configure quorate-gm-agent > /tmp/dpkg.out 2>&1'
    check "$label: it holds the restart, and says how to proceed" is_held 'the new version cannot check'
    check "$label: it names the setting" grep no_such_setting /tmp/dpkg.out
    sed -i /no_such_setting/d /etc/quorate/gm-agent.conf
    check "$label: the new boot unit runs" systemctl restart gm-agent-closed
    check "$label: the release still carries traffic" pings 1 2
    check "$label: in the same process" [ "$(main_pid)" = "$before" ]
}

lost_none_of_host() { each_answered "$NETLAB_DIR/host.log" 1000; }
replace_under_traffic() { # PACKAGE
    rm -f "$NETLAB_DIR"/{host,router}.log
    netlab_capture wire wan gm1
    netlab_start host h1 ping -i 0.01 -p "${payload:?}" "$(host 2)"
    netlab_start router gm1 ping -q -i 0.01 -p "${payload:?}" -I 192.168.13.1 "$(host 2)"
    check "$label: package $1 is installed" install_package "$1"
    check "$label: its agent registers" netlab_wait 15 runs_installed_program
    check "$label: and carries the traffic of hosts and router" netlab_wait 10 both_ping
    check "$label: hosts were sending throughout" not ping_ended host
    netlab_stop router
    netlab_wait 60 grep 'icmp_seq=1000 ' "$NETLAB_DIR/host.log"
    netlab_stop host INT
    netlab_stop wire INT
    echo "# $(grep transmitted "$NETLAB_DIR/host.log")"
    check "$label: the capture has their ESP" [ "$(esp_packets wire 1 2)" -gt 500 ]
    check "$label: and no cleartext" not grep -qaF 'SECRET!!' "$NETLAB_DIR/wire.pcap"
}

# The host of site 1 gets a second address, in a VLAN that the release treats as local.
upgrade_with_unlisted_vlan() {
    local before
    modprobe 8021q
    at gm1 'link add vlan50 link lan0 up type vlan id 50; address add 192.168.50.1/24 dev vlan50'
    at h1 'link add vlan50 link eth0 up type vlan id 50; address add 192.168.50.10/24 dev vlan50'
    at h1 'route add default via 192.168.50.1 table 50; rule add from 192.168.50.10 lookup 50'
    at wan 'route add 192.168.50.0/24 via 10.1.13.2'
    check "$label: the release carries the VLAN's traffic" netlab_wait 15 reach h2 192.168.50.10
    before=$(main_pid)
    check "$label: the upgrade stops" not install_package new
    check "$label: it names the VLAN" grep '192.168.50.0/24 on vlan50' /tmp/dpkg.out
    check "$label: the release is still installed" [ "$(dpkg-query -W -f '${db:Status-Abbrev}${Version}' quorate-gm-agent)" = 'ii 1' ]
    check "$label: and runs in the same process" [ "$(main_pid)" = "$before" ]
    systemctl stop gm-agent
    check "$label: it also stops while the unit is stopped" not install_package new
    systemctl start gm-agent
    check "$label: the release registers again" netlab_wait 15 registered
    check "$label: the command for a LAN runs" sh -ec "$(grep -A 1 'If vlan50 is a LAN' /tmp/dpkg.out | tail -n 1)"
    netlab_start vlan h2 ping -i 0.05 192.168.50.10
    replace_under_traffic new
    netlab_stop vlan INT
    check "$label: no packet was lost" lost_none_of_host
    check "$label: nor in the VLAN" each_answered "$NETLAB_DIR/vlan.log" 100
    check "$label: which is still reachable" reach h2 192.168.50.10
    check "$label: the package is removed" dpkg_in_site -r quorate-gm-agent
    sed -i 's/, "vlan50"//' /etc/quorate/gm-agent.conf
    at gm1 'link del vlan50'
}

compare_with_clean_start() {
    kernel_state > /tmp/upgraded
    systemctl stop gm-agent
    gm1 gm-agent open > /dev/null
    check "$label: nothing of either version is left after 'open'" [ -z "$(left; at gm1 'rule show protocol 84' | grep '^84')" ]
    systemctl start gm-agent
    netlab_wait 15 registered
    check "$label: the kernel state equals that of a clean start" netlab_wait 5 state_is /tmp/upgraded
    state_is /tmp/upgraded | sed 's/^/# /'
}

netlab_stop gm2
check "site 2 keeps nothing of the current agent" netlab_in gm2 gm-agent -c "$NETLAB_DIR/gm2.conf" open
netlab_start gm2 gm2 /suite/gm-agent-released -c "$NETLAB_DIR/gm2.conf"
check "its released agent registers" netlab_wait 30 netlab_registered 2
for label in xfrm user; do
    start_release $label
    [ $label = xfrm ] || hold_restart
    replace_under_traffic new
    [ $label = user ] || check "$label: no packet was lost" lost_none_of_host
    if [ "$QUORATE_LONG" = 1 ]; then
        compare_with_clean_start
        replace_under_traffic previous
        check "$label: the package is upgraded again" install_package new
    fi
    check "$label: the package is removed" dpkg_in_site -r quorate-gm-agent
    check "$label: and leaves nothing" [ -z "$(left; at gm1 'rule show protocol 84' | grep '^84')" ]
done

label='xfrm with an unlisted VLAN'
start_release xfrm
upgrade_with_unlisted_vlan

uses() { gm-agent show crypto gdoi | grep "works ($1)" && registered && pings 1 2 1; }
modem_route() { at gm1 "route $1 default via 198.51.100.1 metric 700"; }
cold_start() { # As after a reboot, only the files in /etc and /var are left.
    systemctl stop gm-agent
    gm1 gm-agent open > /dev/null
    rm -f /run/quorate/*
    systemctl start gm-agent
}
selections() { journalctl -u gm-agent -o cat | grep -c "$1: selected"; }
netlab_namespace modem
netlab_link modem eth0 198.51.100.1/24 gm1 usb0 198.51.100.2/24
netlab_capture modem modem eth0

label='auto with xfrm'
start_release auto
check "$label: the release uses xfrm" uses xfrm
replace_under_traffic new
check "$label: no packet was lost" lost_none_of_host
modem_route add
cold_start
check "$label: the site keeps xfrm, also with a further default route" netlab_wait 15 uses xfrm
check "$label: it never selected user" [ "$(selections user)" = 0 ]

# With "auto", release 0.4.0 selected user once it had seen an unlisted default route. It wrote a state file, but no record of its backend.
label='auto with a kept user backend'
stop_without_record() { systemctl stop gm-agent && rm /var/lib/quorate-gm/*.backend; }
check "$label: the agent stops, and only its state file is left" stop_without_record
cold_start
check "$label: the route shows that the site used user" netlab_wait 15 uses user
before=$(selections xfrm)
modem_route del
check "$label: the package is downgraded" install_package previous
check "$label: the release registers" netlab_wait 15 runs_installed_program
check "$label: it keeps user" netlab_wait 15 uses user
replace_under_traffic new
check "$label: the site keeps user" uses user
check "$label: status gives the reason" grep 'auto, the site used it before the upgrade' <(gm-agent show crypto gdoi)
cold_start
check "$label: also after a cold start without the route" netlab_wait 15 uses user
check "$label: the agent stops, and only the kernel shows its backend" stop_without_record
check "$label: the package is upgraded while it is stopped" dpkg_in_site -i /suite/new.deb
cold_start
check "$label: the site keeps user after the next cold start" netlab_wait 15 uses user
check "$label: it never selected xfrm" [ "$(selections xfrm)" = "$before" ]
modem_route add
sh -c "$(gm1 gm-agent -t | grep '^    echo auto')"
systemctl restart gm-agent
check "$label: the command that -t shows switches to xfrm" netlab_wait 15 uses xfrm
netlab_stop modem INT
check "the modem got no cleartext" not grep -qaF 'SECRET!!' "$NETLAB_DIR/modem.pcap"
check "each version read the other's state file" not grep GM_STATE_FILE <(journalctl -u gm-agent -o cat)
