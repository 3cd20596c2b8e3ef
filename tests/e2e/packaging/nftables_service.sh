#!/usr/bin/env bash
# nftables.service flushes the ruleset. Under real systemd, the packaged drop-in restores the fail-close rules of stopped instances,
# and leaves running and opened ones alone. ROUNDS=N also measures for how long cleartext passes in N reloads and N restarts.
set -u
E2E=qns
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
    booted journalctl -u 'gm-agent*' -u nftables > "$work/journal.log"
    debian_halt
    e2e_end
}

configure() { # NAME NUMBER [DATAPATH_SETTINGS]
    cat > "$tree/etc/quorate/$1.conf" << CONF
group = { name = "G1"; identity = 3333; };
servers = ( "10.1.11.2" );
local = { address = "10.1.13.2"; };
psk_file = "/etc/quorate/psk";
datapath = { backend = "user"; wan = "wan$2"; lan = [ "lan$2" ]; tun = "gdoi$2"; ${3:-} };
status_socket = "/run/quorate/$1.sock";
CONF
    chroot "$tree" sh -c 'chgrp quorate-gm /etc/quorate/* && chmod 640 /etc/quorate/*'
}
install_agent() {
    install -s "$NETLAB_BIN/gm-agent" "$tree/usr/sbin/"
    cp -r "$root"/deploy/systemd/{gm-agent*.service,nftables.service.d} "$tree/lib/systemd/system/"
    ldd "$NETLAB_BIN/gm-agent" | awk '/lib(a|ub)san/ { print $3 }' | xargs -r cp -L -t "$tree/usr/lib"
    # The units deny the ptrace call that leak detection needs, and the test restarts them in quick succession.
    printf '%s\n' DefaultEnvironment=ASAN_OPTIONS=detect_leaks=0 DefaultStartLimitIntervalSec=0 >> "$tree/etc/systemd/system.conf"
    chroot "$tree" sh -s configure < "$root/deploy/debian/quorate-gm-agent.postinst"
    echo 'one long random secret' > "$tree/etc/quorate/psk"
    configure gm-agent 0 && configure gm-agent-red 1
}

guards_are() { [ "$(booted nft list tables | sed -n 's/^table ip quorate_\(gdoi.\)_guard$/\1/p' | sort | xargs)" = "$1" ]; }
leaves_guards() { booted systemctl "$1" nftables && guards_are "$2"; } # VERB DEVICES
forwarding_is() { [ "$(booted sysctl -n net.ipv4.ip_forward)" = "$1" ]; }
packets() { netlab_in "$1" nft reset counter ip watch seen | awk '$1 == "packets" { print $2 }'; } # Since the last call.
leaks() { # COUNT: that many of three packets from the LAN reach the WAN.
    packets wan > /dev/null
    netlab_in h1 ping -q -c 3 -i 0.05 -W 0.2 192.168.14.10 > /dev/null
    [ "$(packets wan)" = "$1" ]
}

# The host sends one packet per millisecond, so each packet on the WAN stands for a millisecond without the guard.
measure_gap() {
    local verb round
    netlab_start flood h1 python3 -c 'import socket, time
sender, start = socket.socket(type=socket.SOCK_DGRAM), time.monotonic()
for i in range(600000):
    time.sleep(max(0, start + i / 1000 - time.monotonic()))
    sender.sendto(b"x", ("192.168.14.10", 9))'
    booted nft flush ruleset
    require "the measurement sees cleartext" netlab_wait 10 is_flooded
    booted gm-agent close --restore
    for verb in reload restart; do
        packets wan > /dev/null
        for ((round = 0; round < ROUNDS; round++)); do
            booted systemctl $verb nftables && packets wan
        done | sort -n | awk -v verb=$verb '{ ms[NR] = $1 }
            END { printf "# gap at %s: median %d ms, maximum %d ms in %d rounds\n", verb, ms[int((NR + 1) / 2)], ms[NR], NR }'
    done
    netlab_stop flood
}
is_flooded() { [ "$(packets wan)" -gt 0 ]; }

require "a Debian with systemd" debian_machine
require "the agent is installed" install_agent
netlab_up 1 1
debian_boot "$tree" "$work/boot.log" "$(netlab_ns gm1)" || skip "systemd cannot run here"
booted sysctl -qw net.ipv4.ip_forward=1
netlab_in wan nft 'table ip watch { counter seen { }; chain in { type filter hook prerouting priority 0
    ip saddr 192.168.13.10 counter name seen drop; }; }'

check "instances that never started stay open" leaves_guards restart ''
check "and the test sees their cleartext" leaks 3
require "the boot units start" booted systemctl start gm-agent-closed gm-agent-closed@red
for verb in reload restart stop start; do check "their rules survive a $verb of the firewall" leaves_guards $verb 'gdoi0 gdoi1'; done
booted gm-agent -i red open
check "an opened instance stays open" leaves_guards reload gdoi0
booted sh -c 'cd /etc/quorate && gm-agent -c gm-agent.conf open'
check "also if it was named by a relative path" leaves_guards restart ''
booted unshare --net gm-agent close
check "or is closed in another network namespace" leaves_guards reload ''

require "the agent starts" booted systemctl start gm-agent
echo nonsense >> "$tree/etc/quorate/gm-agent.conf"
check "the firewall reloads while the agent's configuration is invalid" booted systemctl reload nftables
check "the running agent keeps forwarding" forwarding_is 1
check "and repairs its own rules" netlab_wait 10 guards_are gdoi0
booted systemctl stop gm-agent
check "with the agent stopped, that configuration does not fail the firewall" booted systemctl restart nftables
check "but disables forwarding" forwarding_is 0
configure gm-agent 0
check "with a valid configuration, a reload restores the rules" leaves_guards reload gdoi0
check "and forwarding" forwarding_is 1

# Without the user backend's routes and rules, only the guard stops cleartext.
booted sh -c 'gm-agent open && gm-agent close'
check "a restart restores the rules of gm-agent close" leaves_guards restart gdoi0
check "no cleartext passes" leaks 0
[ -z "${ROUNDS:-}" ] || measure_gap
echo nonsense >> "$tree/etc/nftables.conf"
booted systemctl restart nftables 2> /dev/null
check "an invalid ruleset fails the firewall" booted systemctl is-failed nftables
check "and still no cleartext passes" leaks 0
sed -i '$d' "$tree/etc/nftables.conf"

booted systemd-run -q --unit manual --service-type notify gm-agent
require "an agent is stopped with SIGTERM" booted systemctl stop manual
check "no cleartext passes" leaks 0
require "the branch is opened" booted gm-agent open
check "the router stays open" leaves_guards restart ''
configure gm-agent 0 'fail_close = false;'
require "an agent with fail_close = false starts and stops" booted sh -c 'systemctl start gm-agent && systemctl stop gm-agent'
check "it gets no rules" leaves_guards reload ''
finish
