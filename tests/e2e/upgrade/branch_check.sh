#!/usr/bin/env bash
# The package's check before an upgrade (deploy/debian/upgrade-check.sh), against agents of the previous release.
# Site 1 is the branch under test, and finally the hub of sites 2 and 3. tests/vm/services/upgrade.sh covers dpkg, systemd and xfrm.
set -u
E2E=qbc
. "$(dirname "$0")/../../lib/e2e.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
old=$("$root/tests/lib/released.sh") || skip "the previous release is not in this clone"
ENROLLED_BY=$old NETLAB_BIN=$old
etc=$NETLAB_DIR/etc conf=$NETLAB_DIR/etc/gm-agent.conf out=$NETLAB_DIR/check.out

at() { tr ';' '\n' <<< "$2" | netlab_in "$1" ip -batch -; } # NAMESPACE COMMANDS
passes() { netlab_in gm1 sh -euc '. "$0"; upgrade_check "$1" "$2"' "$root/deploy/debian/upgrade-check.sh" "${installed:-$old/gm-agent}" "$etc" > "$out" 2>&1; }
is_unattended() { passes || { cat "$out"; false; }; }
stops() { # REGEX [QUESTIONS]: the check fails with this message, and leaves the files alone.
    local before
    before=$(cat "$etc"/*)
    ! passes && grep -Eq "$1" "$out" && [ "$(grep -Ec '^(The|This|IP|datapath)' "$out")" = "${2:-1}" ] && [ "$(cat "$etc"/*)" = "$before" ] || { cat "$out"; false; }
}
# Runs the printed commands, except those under a heading that matches. The check must then pass.
follow() { awk -v other="${1:-is an uplink}" '!/^    / { skip = $0 ~ other } /^    / && !skip' "$out" | netlab_in gm1 sh -e && is_unattended; }
has() { grep -qF -- "$1" "${2:-$conf}"; }
reset() { cp "$NETLAB_DIR/gm1.conf" "$conf"; }
start() { netlab_start gm1 gm1 "${1:-$old}/gm-agent" -c "$conf" && netlab_wait 30 netlab_registered 1; }
restart() { netlab_stop gm1 && start "$@"; }
add_link() { at gm1 "link add $1 up type veth peer name $1p; link set $1p up; address add $2 dev $1"; } # NAME ADDRESS
remove_links() { for name; do at gm1 "link del $name"; done; }

netlab_up 3 1
netlab_psk > /dev/null
netlab_ksd_conf 1
sed -i 's|policy = ( |&{ src = "10.9.0.0/24"; dst = "10.9.0.0/24"; }, |' "$NETLAB_DIR/ksd1.conf"
for n in 1 2 3; do netlab_gm_conf $n 10.1.11.2; done
mkdir "$etc" && reset
e2e_start_ksd
require "the key server is ready" e2e_ready
for n in 2 3; do netlab_start_gm $n; done
require "the branch registers" start

check "an enrolled branch needs no decision" is_unattended
printf '#!/bin/sh\n[ "$1" = --version ] && echo gm-agent 0.6.0\n' | install /dev/stdin "$NETLAB_DIR/older"
check "an older release is refused" eval '! installed=$NETLAB_DIR/older passes && has "from 0.6.0 directly. Install 0.7.0 first" "$out"'
echo 'nonsense;' >> "$conf"
check "so is a file that cannot be checked" stops 'installed agent rejects this file'
reset

# ---- Interfaces ----
add_link inet0 192.168.1.2/24
add_link mgmt0 172.20.0.1/24
at gm1 'route add default via 192.168.1.1 metric 900; link add virbr0 up type bridge; address add 192.168.122.1/24 dev virbr0'
at gm1 'link add vnet0 up master virbr0 type veth peer name guest0; link add vrrp0 link lan0 up type macvlan; address add 192.168.33.1/24 dev vrrp0'
check "nor do a modem, a port outside the ACL, a guest bridge or a macvlan on the LAN" is_unattended
at gm1 'route add 172.30.0.0/24 via 192.168.122.9'
check "a guest bridge that leads to a router needs one" stops '192.168.122.0/24 on virbr0'
at gm1 'route del 172.30.0.0/24; link add port0 link mgmt0 master virbr0 type macvlan'
check "so does one with another kind of port" stops '192.168.122.0/24 on virbr0'
remove_links inet0 mgmt0 virbr0 vnet0 vrrp0

add_link vlan50 192.168.50.1/24
check "an unlisted VLAN stops the upgrade" stops '192.168.50.0/24 on vlan50'
sed 's/^/# /' "$out"
check "the command for a LAN resolves it" follow
check "and lists the VLAN" has 'lan = [ "lan0", "vlan50" ]'
reset
add_link vlan51 192.168.51.1/24
netlab_stop gm1
check "a stopped agent's interfaces are found too" stops 'on vlan51' 2
check "the commands for two uplinks resolve it" follow 'is a LAN'
check "and keep the first uplink first" has 'wan = [ "wan0", "vlan51", "vlan50" ]'
remove_links vlan51

for n in {60..75}; do add_link "vlan$n" "192.168.$n.1/24"; done
sed '/^datapath/d' "$NETLAB_DIR/gm1.conf" > "$conf"
cat >> "$conf" << CONF
# lan = [ "vlan50" ]; wan = "wan0";
datapath :
{
    /* exempt_routing = true;
       lan = [ "vlan50" ]; */
    backend = "user"
    wan: "wan0"   // or a list: [ "wan0", "wan1" ]
    lan = ( "lan0", # "vlan50" )
            $(printf '"vlan%s", ' {60..73})
            "vlan74"
    );
    deny = ( { src = "192.168.75.0/24"; dst = "0.0.0.0/0"; }, { src = "0.0.0.0/0"; dst = "192.168.75.0/24"; } );
};
CONF
remove_links vlan50 && add_link vlan50 192.168.50.1/24
check "the last of many networks is found, in a handwritten file" stops 'on vlan50'
check "the command edits that file" follow
reset
remove_links vlan{60..75}
sed 's/"lan0"/"vlan50"/; s/^datapath = {/& tun = "gdoi1";/' "$conf" | install -m 600 /dev/stdin "$etc/gm-agent-red.conf"
check "another instance's LAN needs no decision" is_unattended
add_link vlan51 192.168.51.1/24
check "every instance is checked" stops 'gm-agent-red.conf:' 2
rm "$etc/gm-agent-red.conf"
remove_links vlan50 vlan51
require "the branch registers again" start

# ---- The site address ----
keeps() { netlab_in gm1 "$QUORATE_BIN/gm-agent" -t -c "$conf" | grep -q "^Site address: $1 "; }
at gm1 'address add 192.168.255.1/32 dev lo'
check "a loopback that would yield to the LAN stops the upgrade" stops 'site address could change'
check "the command resolves it" follow
check "and the new agent keeps the loopback" keeps 192.168.255.1
at gm1 'address del 192.168.255.1/32 dev lo; route add default via 192.168.13.10 metric 900'
reset
check "so does a default route through the LAN, which could look like swapped names" stops 'site_address = \[ "192.168.13.1" \]'
at gm1 'route del default via 192.168.13.10'
add_link vlan40 192.168.40.1/24
add_link vlan52 192.168.52.1/22
sed -i 's/"lan0"/&, "vlan40"/' "$conf"
check "a larger unlisted LAN would also change the address" stops 'site address could change' 2
check "the commands resolve both" follow
check "and the new agent keeps the address" keeps 192.168.13.1
sed -i 's/site_address = [^;]*;//' "$conf"
check "the largest listed LAN needs no decision" is_unattended
mv "$NETLAB_DIR/gm1.sock.state.site" "$NETLAB_DIR/site"
check "unless the branch began with 0.6.0, and sends from its first" stops 'site_address = \[ "192.168.(13|40).1" \]'
mv "$NETLAB_DIR/site" "$NETLAB_DIR/gm1.sock.state.site"
remove_links vlan40 vlan52

# ---- Defaults. Sites 1 and 2 share a second uplink, whose network the ACL protects. ----
netlab_link gm1 wan1 10.9.0.1/24 gm2 wan1 10.9.0.2/24
reset
sed -i 's/ exempt_routing = true;//; s/ enable_forwarding = true;//; s/wan = "wan0"/wan = [ "wan0", "wan1" ]/' "$conf" "$NETLAB_DIR/gm2.conf"
netlab_stop gm2 && netlab_start_gm 2
require "two branches register without exempt_routing" eval 'restart && netlab_wait 30 netlab_registered 2'
check "the new defaults alone need no decision" is_unattended
netlab_start listener gm1 python3 -c 'import socket, signal; s = socket.create_server(("", 179)); c = s.accept(); print("up", flush=True); signal.pause()'
netlab_start peer gm2 bash -c 'until exec 3<> /dev/tcp/10.9.0.1/179; do sleep 0.1; done; exec sleep 600'
require "they open a BGP connection" netlab_wait 20 grep -q up "$NETLAB_DIR/listener.log"
check "the encrypted session stops the upgrade" stops 'can cut the session with 10.9.0.2'
netlab_stop gm1
netlab_in gm1 sysctl -qw net.ipv4.ip_forward=0
check "so do BGP on a stopped branch, and forwarding that is off" stops 'can cut BGP sessions' 2
check "the commands resolve both" follow
check "and keep the old behavior" has 'exempt_routing = false; enable_forwarding = false;'
netlab_in gm1 sysctl -qw net.ipv4.ip_forward=1
for name in listener peer; do netlab_stop $name; done
remove_links wan1
reset
require "the branch registers with its first file" start

# ---- SSH from a host without keys, to an uplink's address that the ACL protects ----
netlab_link gm1 wan1 10.9.0.1/24 wan admin 10.9.0.2/24
sed -i 's/wan = "wan0"/wan = [ "wan0", "wan1" ]/' "$conf"
require "the branch registers with that uplink" restart
netlab_start sshd gm1 python3 -c 'import socket, signal; s = socket.create_server(("", 22)); c = s.accept(); print("up", flush=True); signal.pause()'
netlab_start admin wan bash -c 'until exec 3<> /dev/tcp/10.9.0.1/22; do sleep 0.1; done; exec sleep 600'
require "an administrator logs in" netlab_wait 20 grep -q up "$NETLAB_DIR/sshd.log"
check "the session stops the upgrade" stops 'SSH between 10.9.0.1 and 10.9.0.2'
check "the command confirms the decision" follow
for name in sshd admin; do netlab_stop $name; done
remove_links wan1
reset
require "the branch registers without that uplink" restart

# ---- A hub ----
netlab_in gm1 nft 'table inet filter { chain forward { type filter hook forward priority 0; policy drop;
    iifname lan0 oifname gdoi0 accept; iifname gdoi0 oifname lan0 accept; iifname wan0 oifname wan0 accept; }; }'
netlab_start busy h2 ping -qf 192.168.13.10
check "a branch with a firewall needs no decision" is_unattended
netlab_stop busy
at wan 'route add 192.168.15.0/24 via 10.1.13.2 table 7; rule add iif gm2 lookup 7'
netlab_in gm1 sysctl -qw net.ipv4.conf.{all,wan0}.send_redirects=0
require "site 2 reaches site 3 through the hub" netlab_wait 10 e2e_pings 2 3
netlab_start busy h2 ping -qf 192.168.15.10
check "a hub with a firewall stops the upgrade" stops "forwards other sites' ESP"
netlab_stop busy
sed 's/^/# /' "$out"
check "the commands resolve it" follow
check "the new agent registers" restart "$QUORATE_BIN"
check "and carries the transit traffic" netlab_wait 10 e2e_pings 2 3
reset
netlab_in gm1 nft add rule inet filter forward meta l4proto esp accept
check "a rule that forwards ESP identifies an idle hub" stops "forwards other sites' ESP"
netlab_in gm1 nft delete table inet filter
sed -i 's/^datapath = {/& transit = "on";/' "$conf"
check "a hub without a firewall needs no decision" is_unattended
sed -i 's/^datapath = {/& direction = "receive-only";/' "$conf"
check "unless its own settings would drop the spokes' traffic" stops 'datapath.direction would send in cleartext'
sed -i 's/ direction = "receive-only";//' "$conf"
at gm1 'rule add iif wan0 lookup 7'
check "or it routes by input interface" stops 'iif wan0 lookup 7'
e2e_end
