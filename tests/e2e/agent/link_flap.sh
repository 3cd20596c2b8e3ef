#!/usr/bin/env bash
# A member's WAN device is switched off and on, or deleted and made anew: each socket that was heard on is heard on again, the one for
# multicast too.
set -u
E2E=qlf
. "$(dirname "$0")/../../lib/e2e.sh"

counter() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" show crypto ipsec sa json | jq ".counters.$1.count"; }
# ESP from a host of the other branch to a multicast group, under an SPI that nobody has: the member counts it when it has read it.
cat > "$NETLAB_DIR/cast.py" <<'PY'
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
s.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton("10.1.13.1"))
header = bytes([0x45, 0, 0, 84, 0, 1, 0, 0, 8, 50, 0, 0]) + socket.inet_aton("192.168.14.10") + socket.inet_aton("239.1.1.1")
for _ in range(5):
    s.sendto(header + b"\x12\x34\x56\x78" + bytes(60), ("239.1.1.1", 0))
PY
hears_groups() {
    local before
    before=$(counter invalid_spi)
    netlab_wait 5 counts_more "$before"
}
counts_more() { # each of the five, once the group is joined again
    local now
    now=$(counter invalid_spi)
    [ "$now" -ge $(($1 + 5)) ] && return
    netlab_in wan python3 "$NETLAB_DIR/cast.py"
    return 1
}
answers() { netlab_in h1 ping -q -c 1 -W 1 192.168.14.10; }
is_cut() { ! answers; }
flap() {
    ip -n "$(netlab_ns gm1)" link set wan0 down
    netlab_wait 5 is_cut
    ip -n "$(netlab_ns gm1)" link set wan0 up
    ip -n "$(netlab_ns gm1)" route replace default via 10.1.13.1
}

# With its far end; to the kernel the new one is another device, though name and addresses are the same.
delete_device() { ip -n "$(netlab_ns gm1)" link del wan0; }
make_device() {
    netlab_link wan gm1 10.1.13.1/24 gm1 wan0 10.1.13.2/24
    ip -n "$(netlab_ns wan)" route replace 192.168.13.0/24 via 10.1.13.2
    ip -n "$(netlab_ns gm1)" route replace default via 10.1.13.1
}
says_failed() { e2e_log_at_least gm1 'DATAPATH_ERROR.*the WAN interface does not exist' 1; }
hears_rekey() { # REKEYS: so many since its start
    [ "$("$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" show crypto gdoi json | jq .rekeys.received)" = "$1" ]
}

netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1 aes256-sha256 7200 86400
sed -i 's|policy = (|policy = ( { src = "192.168.0.0/16"; dst = "239.0.0.0/8"; },|' "$NETLAB_DIR/ksd1.conf"
netlab_gm_conf 1 10.1.11.2
netlab_gm_conf 2 10.1.11.2
e2e_start_ksd
check "the key server is ready" e2e_ready
netlab_start_gm 1
netlab_start_gm 2
for n in 1 2; do require "gm$n is registered" netlab_wait 30 netlab_registered $n; done
check "hosts answer each other" netlab_wait 10 answers
check "multicast of the group is heard" hears_groups
for round in 1 2; do
    flap
    check "switched off and on, time $round: hosts answer each other" netlab_wait 10 answers
    check "and multicast is heard" hears_groups
done

past_the_tun() { ip -n "$(netlab_ns gm1)" route get 192.168.20.10 from 192.168.13.10 iif lan0 | grep -q 'dev lan0'; }
ip -n "$(netlab_ns gm1)" addr add 192.168.20.1/24 dev lan0
check "a network that the LAN has got since is not sent to the WAN" netlab_wait 5 past_the_tun

delete_device
check "deleted: the agent says so" netlab_wait 10 says_failed
make_device
check "made anew: hosts answer each other" netlab_wait 10 answers
check "and multicast is heard" hears_groups
delete_device
make_device
check "the same without a moment between: hosts answer each other" netlab_wait 10 answers
check "and multicast is heard" hears_groups
netlab_ksctl 1 rekey G1 > /dev/null
check "rekeys come" netlab_wait 10 hears_rekey 1
check "gm1 registered once" e2e_registered_once gm1
e2e_end
