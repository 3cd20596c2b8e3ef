# lib.sh - what the suites inside the VM share. Sourced by them.
NETLAB=q
NETLAB_DIR=/tmp/lab
NETLAB_BIN=/usr/bin
export QUORATE_CRASH_LOG=/dev/console
. /suite/netlab.sh
. /suite/environment
. /suite/check.sh

check() { # check TEXT COMMAND...
    local text=$1
    shift
    if "$@" > /tmp/check.log 2>&1; then passed=$((passed + 1)); echo "ok - $text"
    else failed=$((failed + 1)); echo "NOT OK - $text"; quote_check; head -c "${CHECK_LOG_BYTES:-600}" /tmp/check.log; fi
}
not() { ! "$@"; }

suite_end() {
    if [ "$failed" != 0 ]; then
        for log in "$NETLAB_DIR"/*.log; do echo "--- $log"; tail -n 40 "$log"; done
    fi
    [ ! -d "$NETLAB_DIR/out" ] || tar -cf /dev/vda -C "$NETLAB_DIR/out" .
    sync
    echo "$passed passed, $failed failed"
}

# As in netlab.sh, by the time since power on: a suite steps the wall clock, by which bash's SECONDS goes.
uptime_s() { cut -d. -f1 /proc/uptime; }
netlab_wait() {
    local now end netlab_polls=0
    IFS=. read -r now _ < /proc/uptime
    end=$((now + $1))
    shift
    until "$@" > /dev/null 2>&1; do
        IFS=. read -r now _ < /proc/uptime
        [ "$now" -lt "$end" ] || return 1
        # Idle time costs the host nothing and each poll does, so a long wait polls less often until its deadline is near.
        # A caller that must react at once sets "prompt".
        if ((!${prompt:-0} && ++netlab_polls > 10 && end - now > 2)); then sleep 1; else sleep 0.2; fi
    done
}

# Starting a process is the most expensive thing under emulation, so these replacements start fewer.
mkfifo "/tmp/idle.$$" && exec {idle}<> "/tmp/idle.$$"
sleep() { read -rt "$1" -u "$idle" || true; }
netlab_in() { netns_exec "q-$1" "${@:2}"; }
netlab_start() {
    { netns_exec "q-$2" "${@:3}" < /dev/null & } >> "$NETLAB_DIR/$1.log" 2>&1 # The log exists on return.
    echo $! > "$NETLAB_DIR/$1.pid"
}
netlab_namespace() {
    ip netns add "q-$1"
    ip -n "q-$1" link set lo up
    netlab_in "$1" sysctl -qw net.ipv4.conf.{all,default}.rp_filter=0 net.ipv6.conf.all.disable_ipv6=1
}
netlab_link() {
    at "$1" "link add $2 up type veth peer name $5 netns q-$4; addr add $3 dev $2"
    at "$4" "addr add $6 dev $5; link set $5 up"
}

# ksd_conf TRANSFORM TEK_LIFE KEK_LIFE: signs with ECDSA, since an RSA key takes half a minute to be made here. An
# emulated machine may need a second to take a rekey, so the activation delay is longer.
ksd_conf() {
    netlab_ksd_conf 1 "$@"
    sed -i -e 's/algorithm = "rsa"; bits = 2048;/algorithm = "ecdsa256";/' "$NETLAB_DIR/ksd1.conf"
    delays 3 3
}
# delays ACTIVATION DEACTIVATION: in seconds
delays() {
    sed -i -E "s/ activation_s = [0-9]+; deactivation_s = [0-9]+;/ activation_s = $1; deactivation_s = $2;/" "$NETLAB_DIR/ksd1.conf"
}
# use_xfrm N: this site uses the kernel's IPsec.
use_xfrm() { sed -i 's/backend = "user"/backend = "xfrm"/' "$NETLAB_DIR/gm$1.conf"; }
start_gm() { netlab_start "gm$1" "gm$1" gm-agent -c "$NETLAB_DIR/gm$1.conf"; }
# dual_stack SITE...: adds IPv6 to these sites.
dual_stack() {
    local i name
    for name in wan "${@/#/gm}" "${@/#/h}"; do
        netlab_in "$name" sysctl -qw net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.all.keep_addr_on_down=1
    done
    for i in "$@"; do
        at wan "addr add 2001:db8:$i::1/64 dev gm$i nodad; route add fd00:$i::/64 via 2001:db8:$i::2"
        at "gm$i" "addr add 2001:db8:$i::2/64 dev wan0 nodad; addr add fd00:$i::1/64 dev lan0 nodad; route add ::/0 via 2001:db8:$i::1"
        at "h$i" "addr add fd00:$i::10/64 dev eth0 nodad; route add ::/0 via fd00:$i::1"
    done
}
at() { ip -n "q-$1" -batch - <<< "${2//; /$'\n'}"; } # NAMESPACE 'COMMAND; COMMAND': commands of ip(8)
acl() { sed -i "s|policy = (|& $*,|" "$NETLAB_DIR/ksd1.conf"; } # ENTRY...: inserted at the top
# mixed_acl COUNT: inserts entries that no host matches. Of every ten, two deny and two name ports; prefix lengths vary.
mixed_acl() {
    local i entries=() lengths=(24 24 22 24 26 32 24 20 24 24)
    local extras=('' '' '' 'protocol = "tcp"; dst_port = 443;' '' 'action = "deny";' '' '' 'action = "deny"; protocol = "udp"; dst_port = 53;' '')
    local networks=(0 1 2 3 4 6 6 7 9 9) network # Each deny entry overrides part of the next entry.
    for ((i = 0; i < $1; i++)); do
        network=172.$((16 + i / 10)).$((16 * networks[i % 10])).0/${lengths[i % 10]}
        entries+=("{ src = \"192.168.0.0/16\"; dst = \"$network\"; ${extras[i % 10]} }")
    done
    [ "$1" = 0 ] || acl "$(IFS=,; echo "${entries[*]}")"
}
# nft_objects SITE rule|chain [NFT_LIST_ARGUMENT...]: counts them, by default in the whole ruleset.
nft_objects() {
    local what=${*:3}
    netlab_in "gm$1" nft -a "list ${what:-ruleset}" |
        awk -v kind="$2" '/^\tchain / { n["chain"]++ } /^\t\t.*# handle [0-9]+$/ { n["rule"]++ } END { print n[kind] + 0 }'
}
permit6='{ src = "fd00::/16"; dst = "fd00::/16"; }'
reach() { netlab_in "$1" ping -q -c 2 -i 0.05 -W 1 -p $payload "${@:2}" | grep ' 0% packet loss'; } # NAMESPACE OPTION... ADDRESS
# start_all SITE...: starts the key server and these agents, and ends the suite unless all register.
start_all() {
    local i
    netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
    for i in "$@"; do start_gm "$i"; done
    for i in "$@"; do check "site $i is registered" netlab_wait 60 grep -q INSTALL_POLICIES_SUCCESS "$NETLAB_DIR/gm$i.log"; done
    [ "$failed" = 0 ] || { suite_end; exit; }
}
gcm_group() { ksd_conf aes256-gcm16 && sed -i 's/sid_bits = 16/sid_bits = 8/' "$NETLAB_DIR/ksd1.conf"; }
host() { echo "192.168.$((12 + $1)).10"; }
has_word() { strings "${@:2}" | grep -qF -- "$1"; } # WORD FILE...: busybox's grep sees no word behind a zero octet
payload=5345435245542121 # SECRET!!, in each ping between hosts: check_wire.sh looks for it
# pings FROM TO [COUNT]: all answered.
pings() { netlab_in "h$1" ping -q -c "${3:-3}" -i 0.1 -W 2 -p $payload "${@:4}" "$(host "$2")" | grep -q ' 0% packet loss'; }
log_count() { grep -Ec "$2" "$NETLAB_DIR/$1.log"; }
log_at_least() { [ "$(log_count "$1" "$2")" -ge "$3" ]; }
# On a slow machine, the previous agent may have registered more than once.
new_agent_registers() { # SITE
    local before
    before=$(log_count "gm$1" GM_REGS_COMPL)
    start_gm "$1"
    netlab_wait 20 log_at_least "gm$1" GM_REGS_COMPL $((before + 1))
}
# ping_start NAME FROM TO COUNT INTERVAL; ping_lost_none NAME
ping_start() { netlab_start "$1" "h$2" ping -q -p $payload -i "$5" -c "$4" -W 3 "$(host "$3")"; }
ping_ended() {
    local text
    read -rd '' text < "$NETLAB_DIR/$1.log"
    [[ $text == *'packet loss'* ]]
}
ping_lost_none() { grep 'packet loss' "$NETLAB_DIR/$1.log"; grep -q ' 0% packet loss' "$NETLAB_DIR/$1.log" && ! grep -q duplicates "$NETLAB_DIR/$1.log"; }
# A trap is shown with the agent of a site held, so that it repairs nothing, and its guard taken away by hand.
held() { kill -STOP "$(cat "$NETLAB_DIR/gm$1.pid")"; }
unguard() { netlab_in "gm$1" nft flush table ip quorate_gdoi0_guard; }
# let_go N WORDS...: it goes on, and has put back what was changed, as its log says in these words.
let_go() {
    local site=$1 word before=()
    shift
    for word in "$@"; do before+=($(($(log_count "gm$site" "$word") + 1))); done
    kill -CONT "$(cat "$NETLAB_DIR/gm$site.pid")"
    for word in "$@"; do
        netlab_wait 10 log_at_least "gm$site" "$word" "${before[0]}" || echo "site $site did not put back: $word"
        before=("${before[@]:1}")
    done
}
rules='nftables table was changed externally; restored' policies='SAs and .*restored'
# Path probes are the ESP between the routers' LAN addresses.
not_probes='not (ip proto 50 and dst net 192.168.0.0/16 and ip[15] = 1 and ip[19] = 1) and not (ip6 proto 50 and ip6[20:4] = 1 and ip6[36:4] = 1)'
# seen NAMESPACE DEVICE FILTER COMMAND...: how many packets that match, other than path probes, are on the device while the command runs.
seen() {
    local ns=$1 device=$2 filter=$3
    shift 3
    rm -f "$NETLAB_DIR/seen.pcap"
    netlab_capture seen "$ns" "$device"
    "$@" > /dev/null 2>&1
    netlab_stop seen
    netlab_count "$NETLAB_DIR/seen.pcap" "($filter) and $not_probes"
}
try_ping() { netlab_in h1 ping -q -p $payload -c "${1:-3}" -i 0.2 -W 1 "${@:2}" "$(host 2)" > /dev/null; }
# reqid N DIRECTION: by which the kernel finds the SAs of a site's policies.
reqid() { netlab_in "gm$1" ip xfrm policy list dir "$2" | grep -o 'reqid [1-9][0-9]*' | head -n 1; }
# rolls N [SITE...]: N rollovers, by default of sites 1 and 2 with the kernel's IPsec. The key server is asked for a key
# as soon as all send on the one before.
sends_on() { [[ ! $(ip -n "q-gm$1" xfrm policy list dir out) =~ spi\ 0x[0-9a-f]* ]] || echo "${BASH_REMATCH[0]}"; }
all_send_on() { local site; for site in "${sites[@]}"; do echo "$site $(sends_on "$site")"; done; }
all_switched() {
    local site spi
    for site in "${sites[@]}"; do
        spi=$(sends_on "$site")
        [[ -n $spi && $before != *"$site $spi"* ]] || return 1
    done
}
rolls() {
    local count=$1 prompt=1 i before sites=(1 2)
    shift
    [ $# = 0 ] || sites=("$@")
    for ((i = 0; i < count; i++)); do
        before=$(all_send_on)
        netlab_in ks1 ksctl rekey G1 > /dev/null || return 1
        netlab_wait 40 all_switched || { echo "rollover $i: $before -> $(all_send_on)"; return 1; }
    done
}
# counter N NAME: of a site's data path.
counter() { gm-agent -c "$NETLAB_DIR/gm$1.conf" show crypto ipsec sa json | grep -A1 "\"$2\"" | grep -o '"count": [0-9]*' | grep -o '[0-9]*'; }
counter_above() { [ "$(counter "$1" "$2")" -gt "$3" ]; }
# Packets of protected hosts in a capture of the WAN that are not ESP.
clear_packets() { netlab_count "$NETLAB_DIR/$1.pcap" 'src net 192.168.0.0/16 and dst net 192.168.0.0/16 and not ip proto 50'; }
esp_packets() { netlab_count "$NETLAB_DIR/$1.pcap" "ip proto 50 and src host $(host "$2") and dst host $(host "$3")"; }
# wire_start: keeps the WAN, each packet as it enters the router, and the kernel's keys again and again. Packets come to
# tcpdump in blocks, a second late at most: woken for each, it would take as long as all the rest.
wire_start() {
    mkdir -p "$NETLAB_DIR/out"
    netlab_start wire wan tcpdump -U -n -B 16384 -i any -Q in -w "$NETLAB_DIR/wire.pcap" ip
    netlab_start keys gm1 bash -c "while sleep 0.7; do ip xfrm state >> $NETLAB_DIR/out/keys; done"
    netlab_wait 10 grep -q 'listening on' "$NETLAB_DIR/wire.log"
}
wire_has_ended() { tail -c 1000000 "$NETLAB_DIR/wire.pcap" | has_word endofwire; }
# wire_stop PACKETS KEYS SID_BITS [RESTARTS]: what check_wire.sh shall find.
wire_stop() {
    netlab_in ks1 ping -q -c 1 -p 656e646f6677697265 10.1.11.1 > /dev/null # a last packet, with these words
    netlab_wait 10 wire_has_ended
    netlab_stop wire
    netlab_stop keys
    ln "$NETLAB_DIR/wire.pcap" "$NETLAB_DIR/out/wire.pcap"
    printf 'packets=%s\nspis=%s\nsid_bits=%s\nrestarts=%s\n' "$1" "$2" "$3" "${4:-0}" > "$NETLAB_DIR/out/expect"
}
