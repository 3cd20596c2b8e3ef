# shellcheck shell=bash
# upgrade.sh - sourced by suite.sh: dpkg upgrades site 1 from a release while hosts and the router send.
# Site 2 keeps running release f5960a88.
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

start_release() { # COMMIT BACKEND
    sed -i "s/backend = \"[a-z]*\"/backend = \"$2\"/" /etc/quorate/gm-agent.conf
    sed -i 's/ enable_forwarding = true; close_on_exit = true; exempt_routing = true;//' /etc/quorate/gm-agent.conf # These releases reject them.
    rm -rf /run/quorate/* /var/lib/quorate-gm/*
    check "$label: the release is installed" dpkg_in_site -i "/suite/$1.deb"
    systemctl daemon-reload
    systemctl start gm-agent
    check "$label: it carries traffic" netlab_wait 15 pings 1 2
}

# An administrator's session to port 2222 of the uplink address, which the ACL protects. Each echo adds a line to the log.
start_session() {
    # shellcheck disable=SC2016
    netlab_start server gm1 perl -MIO::Socket::INET -e '$l = IO::Socket::INET->new(LocalPort => 2222, Listen => 1); $c = $l->accept; print $c $_ while <$c>'
    netlab_wait 10 gm1 grep -q :08AE /proc/net/tcp
    # shellcheck disable=SC2016
    netlab_start session wan perl -MIO::Socket::INET -e '$| = 1; $c = IO::Socket::INET->new("10.1.13.2:2222"); while (print $c "echo\n") { print scalar <$c>; sleep 1 }'
}
session_works() { netlab_wait 10 log_at_least session echo $(($(log_count session echo) + 1)); }

hold_restart() {
    local before entries
    before=$(main_pid)
    start_session
    check "$label: a session to the uplink address works" session_works
    check "$label: the package is upgraded during the session" install_package new
    sed 's/^/# /' /tmp/dpkg.out
    check "$label: the package warns about the session" grep 'gm-agent.service: upgrade warning: .*established session.* 2222' /tmp/dpkg.out
    check "$label: and says how to proceed" grep 'systemctl restart gm-agent.service' /tmp/dpkg.out
    check "$label: the new boot unit runs" systemctl restart gm-agent-closed
    check "$label: the release still carries traffic" pings 1 2
    check "$label: in the same process" [ "$(main_pid)" = "$before" ]
    entries=$(grep -A 1 'established session' /tmp/dpkg.out | tail -n 1)
    sed -i "s|^datapath = {|& deny = ($entries);|" /etc/quorate/gm-agent.conf
}

replace_under_traffic() { # PACKAGE
    rm -f "$NETLAB_DIR"/{host,router}.log
    netlab_capture wire wan gm1
    ping_start host 1 2 1000 0.01
    netlab_start router gm1 ping -q -i 0.01 -p "${payload:?}" -I 192.168.13.1 "$(host 2)"
    check "$label: package $1 is installed" install_package "$1"
    check "$label: its agent registers" netlab_wait 15 runs_installed_program
    check "$label: and carries the traffic of hosts and router" netlab_wait 10 both_ping
    check "$label: hosts were sending throughout" not ping_ended host
    netlab_stop router
    wait "$(< "$NETLAB_DIR/host.pid")"
    netlab_stop wire INT
    echo "# $(grep transmitted "$NETLAB_DIR/host.log")"
    check "$label: the capture has their ESP" [ "$(esp_packets wire 1 2)" -gt 500 ]
    check "$label: and no cleartext" not grep -qaF 'SECRET!!' "$NETLAB_DIR/wire.pcap"
}

has_placeholder_source() { gm1 ip xfrm policy list | grep -q 'tmpl src 0\.127\.0\.1 '; }
compare_with_clean_start() {
    if [ "$backend" = xfrm ]; then # The release's outbound SA keeps its source address until the key changes.
        check "$label: the group is rekeyed" netlab_ksctl 1 rekey G1
        check "$label: the new key has the placeholder source" netlab_wait 60 has_placeholder_source
        check "$label: and carries traffic" netlab_wait 10 both_ping
    fi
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
AGENT_SETTINGS=handwritten netlab_gm_conf 2 10.1.11.2 # The release rejects today's settings.
use_backend xfrm 2
netlab_start gm2 gm2 /suite/f5960a88 -c "$NETLAB_DIR/gm2.conf"
check "its released agent registers" netlab_wait 30 netlab_registered 2
for release in ${RELEASES:?}; do
    for backend in xfrm user; do
        label="$release, $backend"
        start_release "$release" $backend
        [ "$label" != 'f5960a88, user' ] || hold_restart
        replace_under_traffic new
        [ $backend = user ] || check "$label: no packet was lost" grep -q ' 1000 received' "$NETLAB_DIR/host.log"
        if [ "$label" = 'f5960a88, user' ]; then
            check "$label: the suggested entries keep the session" session_works
            netlab_stop session
            netlab_stop server
        fi
        [ "$QUORATE_LONG" != 1 ] || compare_with_clean_start
        if [ "$QUORATE_LONG" = 1 ] && [ "$release" = f5960a88 ]; then
            replace_under_traffic f5960a88
            check "$label: the package is upgraded again" install_package new
        fi
        check "$label: the package is removed" dpkg_in_site -r quorate-gm-agent
        check "$label: and leaves nothing" [ -z "$(left; at gm1 'rule show protocol 84' | grep '^84')" ]
    done
done

# With "auto", release 0.4.0 selected user once it had seen an unlisted default route.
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

label='0.4.0, auto with xfrm'
start_release 99b79a41 auto
check "$label: the release uses xfrm" uses xfrm
replace_under_traffic new
check "$label: no packet was lost" grep -q ' 1000 received' "$NETLAB_DIR/host.log"
modem_route add
cold_start
check "$label: the site keeps xfrm, also with a further default route" netlab_wait 15 uses xfrm
check "$label: it never selected user" [ "$(selections user)" = 0 ]
modem_route del
replace_under_traffic 99b79a41

label='0.4.0, auto with user'
modem_route add
check "$label: the release switches to user" netlab_wait 15 uses user
before=$(selections xfrm)
replace_under_traffic new
check "$label: the site keeps user" uses user
check "$label: status gives the reason" grep 'auto, the site used it before the upgrade' <(gm-agent show crypto gdoi)
modem_route del
cold_start
check "$label: also after a cold start without the route" netlab_wait 15 uses user
check "$label: it never selected xfrm" [ "$(selections xfrm)" = "$before" ]
modem_route add
sh -c "$(gm1 gm-agent -t | grep '^    echo auto')"
systemctl restart gm-agent
check "$label: the command that -t shows switches to xfrm" netlab_wait 15 uses xfrm

label='0.4.0, stopped'
install_package 99b79a41
check "$label: the release uses user" netlab_wait 15 uses user
systemctl stop gm-agent
rm /var/lib/quorate-gm/*.backend # The release does not write this file.
modem_route del
check "$label: the package is upgraded" dpkg_in_site -i /suite/new.deb
cold_start
check "$label: the site keeps user after a cold start" netlab_wait 15 uses user

label='0.4.0, after a rollback'
install_package 99b79a41
check "$label: the release returns to xfrm without the route" netlab_wait 15 uses xfrm
install_package new
check "$label: the package is upgraded again" netlab_wait 15 runs_installed_program
check "$label: the site keeps xfrm" uses xfrm

systemctl stop gm-agent
rm /var/lib/quorate-gm/*.backend
modem_route add
cold_start
check "0.4.0: with only its state file left, the route shows that the site used user" netlab_wait 15 uses user
netlab_stop modem INT
check "0.4.0: the modem got no cleartext" not grep -qaF 'SECRET!!' "$NETLAB_DIR/modem.pcap"
check "0.4.0: each version read the other's state file" not grep GM_STATE_FILE <(journalctl -u gm-agent -o cat)
