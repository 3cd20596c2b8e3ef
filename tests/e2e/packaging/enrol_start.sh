#!/usr/bin/env bash
# Adds a branch with two commands, on a Debian under systemd that does not forward: installs a package made of the agent, its units and
# its maintainer scripts, and runs the line that ksctl prints. Then reboots and removes it. A LAN host sends all the time, and none of
# its packets may leave in cleartext.
set -u
E2E=qes
NETLAB_QUICK=1
NETLAB_GROUP='protocol = "both";'
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/debian_base.sh"
. "$root/tests/lib/debian_boot.sh"
. "$root/tests/lib/debian_machine.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
command -v debootstrap > /dev/null || skip "debootstrap is not installed"
work=$NETLAB_DIR
tree=$work/tree
trap 'debian_halt; netlab_down; rm -rf --one-file-system "$tree"' EXIT
trap 'exit 1' INT TERM
finish() {
    booted journalctl -u gm-agent > "$work/journal.log"
    debian_halt
    e2e_end
}

make_package() {
    local script
    install -Ds "$NETLAB_BIN/gm-agent" "$work/package/usr/sbin/gm-agent"
    install -Dm 644 -t "$work/package/lib/systemd/system" "$root"/deploy/systemd/gm-agent*.service
    for script in postinst prerm postrm; do install -D "$root/deploy/debian/quorate-gm-agent.$script" "$work/package/DEBIAN/$script"; done
    printf '%s\n' 'Package: quorate-gm-agent' 'Version: 1' 'Architecture: all' 'Maintainer: Quorate' 'Description: test' > "$work/package/DEBIAN/control"
    ldd "$NETLAB_BIN/gm-agent" | awk '/lib(a|ub)san/ { print $3 }' | xargs -r cp -L -t "$tree/usr/lib"
    dpkg-deb -Znone -b "$work/package" "$tree/agent.deb" > /dev/null
}

# The booted system takes the place of gm1. Its interfaces appear after its services have started.
connect() {
    local device
    for device in wan0 lan0; do netlab_in gm1 ip link set $device netns "$(pgrep -P "$boot_pid")"; done
    booted sh -ec 'ip address add 10.1.13.2/24 dev wan0; ip address add 192.168.13.1/24 dev lan0
        ip link set wan0 up; ip link set lan0 up; ip route add default via 10.1.13.1'
}
reboot_branch() {
    local device
    for device in wan0 lan0; do
        nsenter -t "$(pgrep -P "$boot_pid")" -n ip link set $device netns "$(netlab_ns gm1)" || return 1
    done
    debian_halt
    debian_boot "$tree" "$work/boot.log" && connect
}

# ends_with STATUS REGEX COMMAND: runs the shell command on the branch, and matches its output.
ends_with() {
    booted sh -c "$3" > "$work/output" 2>&1
    local status=$?
    tee -a "$work/commands.log" < "$work/output" | grep -E -- "$2" > /dev/null && [ $status = "$1" ]
}
pings() { netlab_in h1 ping -q -c 1 -W 1 192.168.14.10; }
is_cut_off() { ! netlab_in h1 ping -q -c 5 -i 0.1 -W 1 192.168.14.10 > /dev/null; }
no_cleartext() { netlab_in wan nft list counter ip watch cleartext | grep -q 'packets 0 '; }
some_cleartext() { netlab_in wan nft list counter ip watch cleartext | grep -q 'packets [1-9]'; }
server_says() { netlab_ksctl 1 status | grep -E "$1"; }
disable_ikev1() {
    netlab_ksctl 1 policy export | sed 's/protocol = "both"/protocol = "gikev2"/' > "$work/groups.conf"
    sed -i 's/^ike = {/& ikev1 = false;/; s/protocol = "both"/protocol = "gikev2"/' "$work/ksd1.conf"
    netlab_ksctl 1 policy apply "$work/groups.conf" --yes && netlab_ksctl 1 reload
}

require "a Debian with systemd" debian_machine
require "a package" make_package
echo 'net.ipv4.ip_forward = 0' > "$tree/etc/sysctl.d/10-default.conf" # A new namespace inherits this machine's value.
echo 'DefaultEnvironment=ASAN_OPTIONS=detect_leaks=0' >> "$tree/etc/systemd/system.conf" # The units deny the ptrace call that it needs.
debian_boot "$tree" "$work/boot.log" || skip "systemd cannot run here"
netlab_up 2 1
netlab_psk > /dev/null
require "a key server" netlab_cluster 1
netlab_gm_conf 2 10.1.11.2
echo 'protocol = "gikev2";' >> "$work/gm2.conf"
netlab_start_gm 2
netlab_in wan nft 'table ip watch { counter cleartext { }; chain in { type filter hook prerouting priority 0
    ip saddr 192.168.13.10 ip protocol icmp counter name cleartext; }; }'
connect
netlab_start flood h1 ping -q -i 0.01 192.168.14.10

line=$(netlab_ksctl 1 enrol command G1 10.1.13.2)
check "ksctl prints the command" grep -Eqx 'gm-agent enrol --server 10.1.11.2 --token qe1[0-9a-f.]+ --start' <<< "$line"
require "the package installs" ends_with 0 'Setting up' 'dpkg -i /agent.deb'
booted mv /dev/net/tun /dev/net/hidden
check "a host without a TUN device is refused" ends_with 1 '/dev/net/tun does not exist' "$line --backend user"
check "and stays unconfigured" test ! -e "$tree/etc/quorate/gm-agent.conf"
booted mv /dev/net/hidden /dev/net/tun

netlab_in wan nft 'table ip block { chain in { type filter hook forward priority 0; ip saddr 10.1.13.2 udp dport 848 drop; }; }'
rm -f "$tree/etc/resolv.conf"
echo 'nameserver 192.168.14.53' > "$tree/etc/resolv.conf"
check "on a terminal, the command pauses if the ACL affects the router" ends_with 124 '^Starting in 30 s' \
    "script -qec 'timeout -s INT 8 $line' /dev/null < /dev/null"
check "it names the name server" grep -q '^Warning: name resolution .*192.168.14.53' "$work/output"
check "and an interruption leaves the agent stopped" [ "$(booted systemctl is-active gm-agent)" = inactive ]
check "with UDP blocked, the command refuses to start it" ends_with 1 '10.1.11.2 does not answer on UDP port 848' "$line"
check "the agent is neither running nor enabled" [ "$(booted systemctl is-active gm-agent) $(booted systemctl is-enabled gm-agent)" = 'inactive disabled' ]
booted systemctl start gm-agent
check "a blocked registration fails after the timeout" ends_with 1 'not registered after 1 s' "$line --timeout 1"
check "with the diagnosis" grep -q '^Key server reachable' "$work/output"
check "and the remedy for a lost key" grep -q 'new token with --force' "$work/output"
for option in '--lan lo' '--lan lan0 --lan lo' '--wan lo' '--vrf lo' '--backend user' '--protocol gikev2'; do
    check "a repetition with $option is refused" ends_with 1 "${option%% *} differs" "$line --timeout 1 --force $option"
done
check "one with the saved values is not" ends_with 1 'not registered after 1 s' "$line --timeout 1 --lan lan0 --wan wan0 --backend auto --protocol gdoi"
netlab_in wan nft delete table ip block
require "the other branch registers" netlab_wait 30 netlab_registered 2
require "the same command then succeeds" ends_with 0 '^The branch is registered' "$line"
check "the LANs reach each other" netlab_wait 10 pings
check "gm-agent -t finds nothing" output_lacks 'this router' booted gm-agent -t
check "a new interface would forward" [ "$(booted sysctl -n net.ipv4.conf.default.forwarding)" = 1 ]
booted sh -ec 'ip link add inet0 up type veth peer name modem0; ip link set modem0 up
    ip address add 192.168.1.2/24 dev inet0; ip route add default via 192.168.1.1 metric 100'
check "enrolment names a modem inside the ACL" ends_with 0 '^Warning: the ACL covers the modem at 192.168.1.1/32 on inet0' "$line"
check "listing it restarts the service" ends_with 0 '^Restarted gm-agent' 'gm-agent interface wan inet0'
check "the agent then uses the list" netlab_wait 10 ends_with 0 'Additional uplink: inet0' 'gm-agent show crypto ipsec sa'
check "a repetition does not restart it" output_lacks Restarted booted gm-agent interface wan inet0
booted sh -c 'ip link del inet0; sed -i "s/, .inet0.//" /etc/quorate/gm-agent.conf'
# The service stays in its start phase until it is restarted with the new interface.
booted sh -ec 'ip link add extra0 type veth peer name extra1; mkdir /run/systemd/system/gm-agent.service.d
    printf "[Service]\nExecStartPost=sh -c \"grep -q extra0 /etc/quorate/gm-agent.conf || exec tail -f /dev/null\"\n" \
        > /run/systemd/system/gm-agent.service.d/hold.conf
    systemctl daemon-reload; systemctl restart --no-block gm-agent'
require "the service is starting" netlab_wait 10 ends_with 0 start-post 'systemctl show --property=SubState gm-agent'
check "a command during a restart takes effect too" ends_with 0 '^Restarted gm-agent' 'gm-agent interface lan extra0'
booted sh -c 'rm -r /run/systemd/system/gm-agent.service.d; sed -i "s/, .extra0.//" /etc/quorate/gm-agent.conf'
booted sed -i /^status_socket/d /etc/quorate/gm-agent.conf # The remaining checks use its default.

require "the branch reboots" reboot_branch
check "traffic passes again" netlab_wait 30 pings

booted sh -c 'sed -i "s/^datapath = {/& enable_forwarding = false;/" /etc/quorate/gm-agent.conf
    systemctl stop gm-agent; sysctl -qw net.ipv4.ip_forward=0'
check "without forwarding, the command fails" ends_with 1 'FAILS .*ip_forward is 0' "$line"
check "without claiming success" output_lacks 'healthy|no check failed' cat "$work/output"
check "and the key server reports it" e2e_within 5 server_says 'ip_forward is 0'
booted sh -c 'sed -i "s/ enable_forwarding = false;//" /etc/quorate/gm-agent.conf; systemctl restart gm-agent'
check "the setting corrects it" netlab_wait 30 pings

booted sysctl -qw net.ipv4.ip_forward=1 # As Docker does.
check "removing the package disables forwarding" ends_with 0 'forwarding .* is disabled again, except IPv4 for container' 'dpkg -r quorate-gm-agent'
check "and prints how to enable it" grep -q 'sysctl -w net/ipv4/ip_forward=1' "$work/output"
check "no rule is left" [ "$(booted nft list tables; echo $?)" = 0 ]
check "the LAN is cut off" is_cut_off
require "the branch reboots without the package" reboot_branch
check "the LAN is still cut off" is_cut_off
check "no packet ever left in cleartext" no_cleartext
booted sysctl -qw net.ipv4.ip_forward=1
check "which the test would have noticed" netlab_wait 10 some_cleartext

# The router now forwards in cleartext, like a site of a WAN in use.
require "the group changes to receive-only" netlab_ksctl 1 policy mode receive-only --yes
require "the package is installed from scratch" ends_with 0 'Setting up' 'dpkg -P quorate-gm-agent && dpkg -i /agent.deb'
check "the LANs communicate in cleartext" netlab_wait 30 pings
require "the key server disables IKEv1" disable_ikev1
line="$(netlab_ksctl 1 enrol command 10.1.13.2) --force --protocol gikev2"
require "the branch enrols again" ends_with 0 '^Enrolled' "${line/ --start/}"
sed -i 's/^servers = .*/servers = ( "10.1.11.2:849", "10.1.11.2:850", "10.1.11.2", "10.1.11.2:851" ); request_timeout_s = 3;/' "$tree/etc/quorate/gm-agent.conf"
check "the start says that nothing is encrypted" ends_with 0 '^Traffic is not encrypted yet' "$line"
check "it puts the server that answers first" \
    grep -qF 'servers = ( "10.1.11.2", "10.1.11.2:849", "10.1.11.2:850", "10.1.11.2:851" );' "$tree/etc/quorate/gm-agent.conf"
check "and reports neither a failure nor encryption" output_lacks 'FAILS|Encrypted:|healthy|%CRYPTO' cat "$work/output"
check "the LANs still communicate" netlab_wait 10 pings
check "the server refused the UDP test, which uses IKEv1" e2e_log_at_least ksd1 'IKEv1 is disabled' 1
check "but its status does not report that" output_lacks 'IKEv1' netlab_ksctl 1 json status
booted systemctl stop gm-agent
booted nft 'table inet site { chain input { type filter hook input priority 0; meta l4proto esp drop; }; }'
check "a firewall that would drop ESP fails the start, although nothing is encrypted" ends_with 1 'FAILS.*drops ESP' "$line"
check "and the LANs still communicate" netlab_wait 10 pings
finish
