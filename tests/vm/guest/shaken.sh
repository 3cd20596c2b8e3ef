# shellcheck shell=bash
# shaken.sh - sourced by firewall.sh, where two sites talk behind firewalls: tests/e2e/agent/shaken.sh with the kernel's IPsec and two uplinks. Site 1's
# firewall is loaded anew, policies, SAs and policy rules are flushed, the agent ends and comes back, is upgraded, devices and uplinks go away, and
# its address is another one, in a drawn order while hosts and the router itself talk. Each time they reach each other again within two seconds, and
# nothing is in clear. ROUNDS of all kinds, by SEED; the long form has 20.
RANDOM=${SEED:=1}
rounds=${ROUNDS:-$([ "$QUORATE_LONG" = 1 ] && echo 20 || echo 1)}
echo "seed $SEED"
in1() { ip -n q-gm1 "$@"; }
{ echo 'flush ruleset'; gm1 nft list table inet filter; gm1 nft list table ip nat; } > "$NETLAB_DIR/nftables.conf"
netlab_start wire wan tcpdump -U -n --immediate-mode -B 16384 -s 256 -i any -Q in -w "$NETLAB_DIR/wire.pcap" ip
netlab_wait 10 test -s "$NETLAB_DIR/wire.pcap"
netlab_start there h1 ping -i 0.05 -p $payload 192.168.14.10
netlab_start back h2 ping -q -i 0.05 -p $payload 192.168.13.1
netlab_start own gm1 ping -q -i 0.05 -p $payload -I 192.168.13.1 192.168.14.10

shake_firewall() { gm1 nft -f "$NETLAB_DIR/nftables.conf"; }
shake_policies() { gm1 ip xfrm policy flush; }
shake_keys() { gm1 ip xfrm state flush; }
shake_rules() {
    local pref
    for pref in $(in1 rule list | grep -o '^84[0-9]*'); do in1 rule del pref "$pref"; done
}
shake_routes() { in1 route flush table all proto 84; }
shake_device() { in1 link del gdoi0; }
again() { sleep 0.2; netlab_start gm1 gm1 "$@" -c "$NETLAB_DIR/gm1.conf"; } # RestartSec of the unit
shake_restart() { netlab_stop gm1 USR2; again gm-agent; }
shake_upgrade() { # the program is another file
    rm -f /tmp/gm-agent.*
    cp /usr/bin/gm-agent "/tmp/gm-agent.$count"
    netlab_stop gm1 USR2
    again "/tmp/gm-agent.$count"
}
shake_kill() { netlab_stop gm1 KILL; again gm-agent; }
shake_lan() { # also as a VLAN that is made anew
    in1 link del lan0
    netlab_link gm1 lan0 192.168.13.1/24 h1 eth0 192.168.13.10/24
    ip -n q-h1 route add default via 192.168.13.1
}
uplink=1 at=2
by() { # the branch's way, there and back
    uplink=$1
    in1 route replace default via "10.$1.13.1"
    ip -n q-wan route replace 192.168.13.0/24 via "10.$1.13.$([ "$1" = 1 ] && echo $at || echo 2)"
}
shake_address() { # the provider gives another one
    in1 addr del "10.1.13.$at/24" dev wan0
    at=$((79 - at))
    in1 addr add "10.1.13.$at/24" dev wan0
    by "$uplink"
}
shake_uplink() { by $((3 - uplink)); }
shake_stick() { # the second uplink is pulled out and put in again
    by 1
    in1 link del wan1
    netlab_link wan gm1b 10.2.13.1/24 gm1 wan1 10.2.13.2/24
}
kinds=(firewall restart upgrade kill policies keys rules routes device lan address uplink stick)
all=()
for ((i = 0; i < rounds; i++)); do all+=("${kinds[@]}"); done
for ((i = ${#all[@]} - 1; i > 0; i--)); do
    k=$((RANDOM % (i + 1))) kind=${all[i]}
    all[i]=${all[k]} all[k]=$kind
done

now_cs() { local up rest; read -r up rest < /proc/uptime; echo "${up/./}"; }
talk() { netlab_in h1 ping -q -c 1 -W 0.1 -p $payload 192.168.14.10 > /dev/null 2>&1; }
declare -A worst
count=0 slow=0
for kind in "${all[@]}"; do
    count=$((count + 1))
    "shake_$kind" > /tmp/check.log 2>&1
    began=$(now_cs)
    until talk || [ $(($(now_cs) - began)) -gt 1000 ]; do :; done
    took=$(($(now_cs) - began))
    [ $took -le "${worst[$kind]:-0}" ] || worst[$kind]=$took
    if [ $took -gt 200 ]; then
        slow=$((slow + 1))
        echo "$count: $kind: back after $took/100 s"
        gm-agent -c "$NETLAB_DIR/gm1.conf" show crypto gdoi | head -n 30
        [ $slow -lt 3 ] || break
    fi
    [ $((count % 20)) != 0 ] || echo "$count shocks"
done
for kind in "${!worst[@]}"; do echo "worst of $rounds $kind: ${worst[$kind]}/100 s"; done
check "$count shocks: hosts reach each other within 2 s behind each" [ $slow = 0 ]
for name in there back own; do netlab_stop $name INT; grep transmitted "$NETLAB_DIR/$name.log"; done
# Numbers that are missing between two answers, of 50 ms each.
longest() { awk -F'[= ]' '/bytes from/ { for (i = 1; i < NF; i++) if ($i == "icmp_seq") { n = $(i + 1); if (n - last - 1 > most) most = n - last - 1; last = n } } END { print 50 * most }' "$NETLAB_DIR/there.log"; }
gap=$(longest)
check "the longest silence between hosts: $gap ms" [ "$gap" -le 2000 ]
netlab_stop wire INT
clear='ip and src net 192.168.0.0/16 and dst net 192.168.0.0/16 and not ip proto 50'
none_in_clear() { [ "$(netlab_count "$NETLAB_DIR/wire.pcap" "$clear")" = 0 ] || { tcpdump -n -c 8 -r "$NETLAB_DIR/wire.pcap" "$clear"; return 1; }; }
esp=$(netlab_count "$NETLAB_DIR/wire.pcap" 'ip proto 50')
check "the capture has ESP: $esp packets" [ "$esp" -ge 50 ]
check "nothing protected was on the WAN in clear" none_in_clear
check "nor a word of it" not has_word 'SECRET!!' "$NETLAB_DIR/wire.pcap"
