# shellcheck shell=bash
# reboot.sh - the boot after enrol.sh: a new kernel and systemd, with the /etc and state directories of the previous boot.
# Traffic and captures have run since before the firewall was loaded. The key server is down at first.
. /suite/branch.sh

# A modem has the best default route for a few seconds. For part of that time the WAN has no routes.
transient_modem() { # STATE
    netlab_link internet modem 198.51.100.1/24 gm1 usb0 198.51.100.2/24
    wan_routes del
    at gm1 'route add default via 198.51.100.1 metric 50'
    await_packets 10
    wan_routes add
    check "$1: Internet access works through a modem" has_internet
    [ "$1" != registered ] || check "$1: and the sites exchange traffic" sites_talk
    at gm1 'link del usb0'
    check "$1: Internet access works after the modem has gone" has_internet
}

for unit in lab-cables nftables gm-agent-closed gm-agent; do check "$unit started at boot" systemctl is-active $unit; done
check "the branch is not registered" not shows 'Registration status *: Registered'
check "it has Internet access" has_internet
transient_modem unregistered

netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
start_gm 2
check "the branch registers when the key server returns" netlab_wait 120 shows 'Registration status *: Registered'
check "both VLANs exchange traffic with site 2" netlab_wait 30 sites_talk
transient_modem registered
check "the sites still exchange traffic" sites_talk
check "the data path works" netlab_wait 10 shows 'works (xfrm)'
check "the backend was always xfrm" not grep 'user: selected' <(journalctl -u gm-agent -o cat)

prints() { [ "$("${@:2}")" = "$1" ]; } # TEXT COMMAND...
# This stops every service as a power-off does, but unmounts nothing. The links stay up, as they do with systemd-networkd.
shut_down() {
    printf '%s\n' '[Unit]' DefaultDependencies=no Wants=shutdown.target > /run/systemd/system/lab-shutdown.target
    systemctl start --no-block lab-shutdown.target && netlab_wait 60 prints inactive systemctl is-active nftables
}
cleartext_arrivals() {
    netlab_capture lan h1 eth0 >&2 || return
    netlab_in wan ping -q -c 3 -i 0.2 -W 1 -I 192.168.99.1 192.168.13.10 > /dev/null
    netlab_stop lan
    netlab_count "$NETLAB_DIR/lan.pcap" 'src 192.168.99.1'
}
at wan 'addr add 192.168.99.1/32 dev lo'
check "the guard is installed" nft list table ip quorate_gdoi0_guard
check "a shutdown stops the agent and the firewall" shut_down
check "the guard is restored after the firewall's stop" nft list table ip quorate_gdoi0_guard
check "forwarding stays disabled" prints 0 sysctl -n net.ipv4.conf.wan0.forwarding
nft flush ruleset
check "cleartext from the WAN does not reach the LAN, even without the guard" prints 0 cleartext_arrivals
check_captures
sysctl -qw net.ipv4.ip_forward=1
check "with forwarding enabled, the stopped agent's policies still block it" prints 0 cleartext_arrivals
ip xfrm policy flush
check "it would arrive without them" prints 3 cleartext_arrivals
branch_end
