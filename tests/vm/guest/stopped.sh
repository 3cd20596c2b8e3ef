# shellcheck shell=bash
# stopped.sh - an xfrm branch while no agent runs. After a stop, a firewall reload admits no protected cleartext, and the site's own traffic continues.
# After a reboot, a socket that connects before the agent starts or registers gets the site address, and works afterwards.
. /suite/sites.sh

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf aes256-sha256
acl "$permit6"
dual_stack 1 2
netlab_namespace h3
netlab_link gm1 lan1 192.168.23.1/24 h3 eth0 192.168.23.10/24
at h3 'route add default via 192.168.23.1; addr add 192.168.33.10/32 dev eth0'
at gm1 'route add 192.168.33.0/24 via 192.168.23.10'
at wan 'addr add 192.168.99.1/32 dev lo; addr add fd00:99::1/128 dev lo nodad'
for i in 1 2; do netlab_gm_conf $i 10.1.11.2; done
edit_agents 's/ site_address = [^;]*;//; s/lan = \[ "lan0" \];/lan = [ "lan0", "lan1" ]; site_address = "192.168.13.1";/' 1
echo "state_file = \"$NETLAB_DIR/gm1.state\";" >> "$NETLAB_DIR/gm1.conf"
start_all 1 2
check "the hosts reach each other" netlab_wait 10 pings 1 2

agent() { netlab_in gm1 gm-agent -c "$NETLAB_DIR/gm1.conf" "$@"; }
echoes_at() { netlab_in "$1" cat /proc/net/snmp /proc/net/snmp6 | awk '$1 == "Icmp:" && !n { for (i = 2; i <= NF; i++) if ($i == "InEchos") n = i; next }
    $1 == "Icmp:" { sum += $n } $1 == "Icmp6InEchos" { sum += $2 } END { print sum }'; }
admits() { # NAMESPACE SOURCE DESTINATION: the provider's cleartext is delivered there.
    local before
    before=$(echoes_at "$1")
    reach wan -I "$2" "$3"
    [ "$(echoes_at "$1")" != "$before" ]
}
site_works() { reach h1 192.168.23.10 && reach h3 -I 192.168.33.10 "$(host 1)" && reach h1 192.168.13.1 && reach gm1 192.168.33.10 && reach h1 fd00:1::1; }
inbound_policies() { netlab_in gm1 ip xfrm policy | grep -c 'dir \(in\|fwd\)'; }

running=$(inbound_policies)
netlab_stop gm1
check "a stopped branch carries traffic while its keys last" eval 'pings 2 1 && reach h2 192.168.13.1 && reach h2 fd00:1::10'
netlab_in gm1 nft flush ruleset
check "after a firewall reload, no cleartext reaches a host" not admits h1 192.168.99.1 "$(host 1)"
check "no cleartext over IPv6" not admits h1 fd00:99::1 fd00:1::10
check "no cleartext reaches the router" not admits gm1 192.168.99.1 192.168.13.1
check "no cleartext over IPv6" not admits gm1 fd00:99::1 fd00:1::1
check "traffic outside the ACL arrives" admits h1 10.1.13.1 "$(host 1)"
check "traffic within the site continues" site_works
check "the agent starts again" new_agent_registers 1
check "and removes the policies of the stop" netlab_wait 10 eval '[ "$(inbound_policies)" = "$running" ]'
netlab_stop gm1 OPEN
check "an opened branch admits the same packets" admits h1 192.168.99.1 "$(host 1)"
check "also for the router" admits gm1 fd00:99::1 fd00:1::1

export_flows() { netlab_start "exporter$1" gm1 bash -c "exec 3> /dev/udp/$(host 2)/$1; while sleep 1; do echo flow >&3; done"; } # PORT
arrives() { [ "$(seen h2 eth0 "udp dst port $1 and src 192.168.13.1" elapse 2500)" -gt 0 ]; }
at gm1 'addr del 192.168.13.1/24 dev lan0'
check "the branch boots closed" agent close
at gm1 'addr add 192.168.13.1/24 dev lan0'
check "the router reaches its LANs" site_works
at gm1 'addr del 10.1.13.2/24 dev wan0; link set wan0 down'
start_gm 1
check "an agent that waits for its uplink removes the rules of the boot" netlab_wait 20 eval '! netlab_in gm1 ip rule | grep suppress_prefixlength'
netlab_stop gm1 OPEN
at gm1 'link set wan0 up; addr add 10.1.13.2/24 dev wan0; route add default via 10.1.13.1'
check "the branch boots again" agent close
netlab_capture wire wan gm1
export_flows 2055
kill -STOP "$(< "$NETLAB_DIR/ksd1.pid")"
start_gm 1
check "the agent runs without keys" netlab_wait 20 eval 'netlab_in gm1 ip xfrm policy | grep "dir out"'
export_flows 2056
elapse 2000
kill -CONT "$(< "$NETLAB_DIR/ksd1.pid")"
check "it registers" netlab_wait 60 pings 1 2
check "a socket from before its start works" arrives 2055
check "so does one from before the registration" arrives 2056
check "the rules of the boot are gone" eval '! netlab_in gm1 ip rule | grep "suppress_prefixlength 16"'
netlab_stop wire
check "neither socket sent cleartext" [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'udp dst portrange 2055-2056')" = 0 ]
suite_end
