#!/usr/bin/env bash
# A voice packet overtakes the bulk traffic that waits for an agent, in either direction, and no bulk packet is lost or reordered.
# The agent is paused while the packets arrive, so the result does not depend on the machine's speed.
set -u
E2E=qlog
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../lib/e2e.sh"
BULK=200 BATCH=64 EF=184

cat > "$NETLAB_DIR/traffic.py" <<'PY'
import os, socket, sys
role, number = sys.argv[1], int(sys.argv[2])
address = ('192.168.14.10', 5004)
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
if role == 'receive':
    udp.setsockopt(socket.SOL_SOCKET, 33, 1 << 22)  # SO_RCVBUFFORCE
    udp.bind(address)
    udp.settimeout(60)
    print('ready', flush=True)
    for _ in range(number):
        print(udp.recv(2000).decode().strip(), flush=True)
elif role == 'bulk':
    udp.bind(('', 5001))
    for n in range(1, number + 1):
        udp.sendto(b'%-1200d' % n, address)
elif role == 'scan':
    for n in range(1, number + 1):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as connection:
            connection.bind(('', 6000 + n))
            connection.sendto(b'%-1200d' % n, address)
else:
    udp.bind((os.environ.get('PHONE', ''), 0))
    udp.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, number)
    udp.sendto(b'%-160s' % b'voice', address)
PY

signal() { kill "-$1" "$(cat "$NETLAB_DIR/gm$2.pid")"; }
is_stopped() { ! grep -qs '^State:.[^T]' "/proc/$(cat "$NETLAB_DIR/gm$1.pid")"/task/*/status; }
pause() { signal STOP "$1" && netlab_wait 5 is_stopped "$1"; }
crossed_wan() { [ "$(netlab_in gm2 nft list counter ip seen packets_in | awk '$1 == "packets" { print $2 }')" -ge "$1" ]; }
send() { # SITE PACKETS bulk COUNT|scan COUNT|voice TOS: returns when that many packets wait for the site's agent.
    netlab_in h1 python3 "$NETLAB_DIR/traffic.py" "$3" "$4" && { [ "$1" = 1 ] || netlab_wait 10 crossed_wan "$2"; }
}

# burst SITE VOICE_TOS: the bulk packets and then the voice packet wait for that site's agent. Sets "position" to the voice packet's.
burst() {
    rm -f "$NETLAB_DIR/received.log"
    netlab_start received h2 python3 "$NETLAB_DIR/traffic.py" receive $((BULK + 1))
    netlab_wait 10 e2e_log_at_least received ready 1 || return
    netlab_in gm2 nft reset counter ip seen packets_in > /dev/null
    pause "$1" && send "$1" $BULK "${LOAD:-bulk}" $BULK && send "$1" $((BULK + 1)) voice "$2"
    signal CONT "$1"
    netlab_wait 10 e2e_log_at_least received . $((BULK + 2))
    netlab_stop received
    position=$(grep -v ready "$NETLAB_DIR/received.log" | grep -n voice | cut -d: -f1)
    echo "# the voice packet arrived as number $position"
    # Packets of different connections may overtake each other.
    [ -n "$position" ] && [ "$(grep -x '[0-9]*' "$NETLAB_DIR/received.log" | if [ "${LOAD:-}" = scan ]; then sort -n; else cat; fi)" = "$(seq $BULK)" ]
}
# A new bulk flow may send two packets first, and the receiver coalesces later ones of the same batch with them.
overtakes() { burst "$@" && ((position <= BATCH)); }
# A host has 64 flows, however many connections it opens.
overtakes_scan() { LOAD=scan burst "$@" && ((position <= 2 * 64 + BATCH)); }

restart() { # DATAPATH_SETTINGS
    local n
    for n in 1 2; do
        netlab_stop gm$n
        netlab_gm_conf $n 10.1.11.2
        sed -i "s/backend = \"user\";/& $1/" "$NETLAB_DIR/gm$n.conf"
        netlab_start_gm $n
    done
    require "the sites exchange traffic with: $1" netlab_wait 30 netlab_in h1 ping -c 1 -W 0.3 192.168.14.10
}

e2e_start 7200 86400
netlab_in gm2 nft 'add table ip seen; add counter ip seen packets_in; add chain ip seen arrive { type filter hook prerouting priority raw; }
                   add rule ip seen arrive ip daddr 192.168.14.10 ip protocol esp counter name packets_in'
require "the sites exchange traffic" netlab_wait 30 netlab_in h1 ping -c 1 -W 0.3 192.168.14.10
netlab_in h1 ip address add 192.168.13.11/32 dev lo
PHONE=192.168.13.11 check "another host's unmarked voice overtakes the backlog of the sending agent" overtakes 1 0
PHONE=192.168.13.11 check "and part of a port scan" overtakes_scan 1 0
check "voice that is marked EF overtakes the backlog of the receiving agent" overtakes 2 $EF
restart 'threads = 2;'
check "with worker threads, it does so when sending" overtakes 1 $EF
check "and when receiving" overtakes 2 $EF
restart 'replay_window = 64;'
check "with an anti-replay window, it does so when sending" overtakes 1 $EF
check "the receiver keeps the order of one host's packets, so that the window rejects nothing" burst 2 $EF
PHONE=192.168.13.11 check "but another host's voice overtakes them" overtakes 2 0
e2e_end
