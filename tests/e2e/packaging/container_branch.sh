#!/usr/bin/env bash
# The first command of a member's container (deploy/container/branch), without Docker: a network namespace that forwards from its start on, its
# LAN under the name that Docker gave it. Hosts talk all the time; from that command on nothing of them leaves in clear.
set -u
E2E=qcb
. "$(dirname "$0")/../../lib/e2e.sh"

netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1
netlab_gm_conf 1 10.1.11.2
netlab_gm_conf 2 10.1.11.2
netlab_in gm1 nft list tables > /dev/null 2>&1 || skip "nft does not work here"
netlab_in gm1 ip link set lan0 down
netlab_in gm1 ip link set lan0 name eth1 up
e2e_start_ksd
require "the key server is ready" e2e_ready
netlab_start_gm 2

# The container's gm-agent has its configuration in /etc/quorate. When it has closed the branch, that is noted.
mkdir "$NETLAB_DIR/bin"
cat > "$NETLAB_DIR/bin/gm-agent" <<SH
#!/bin/sh
[ "\$1 \$2" = "-c /etc/quorate/gm-agent.conf" ] || exit 2
shift 2
[ "\$1" = close ] || exec "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf"
"$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" close && date +%s.%N > "$NETLAB_DIR/closed_at"
SH
chmod +x "$NETLAB_DIR/bin/gm-agent"
begin() { PATH=$NETLAB_DIR/bin:$PATH netlab_start gm1 gm1 sh "$root/deploy/container/branch" 10.1.13.2 192.168.13.1 192.168.14.0/24 10.1.13.1; }
of_hosts='src net 192.168.13.0/24 and dst net 192.168.14.0/24'
sees() { [ "$(netlab_count "$NETLAB_DIR/wire.pcap" "$of_hosts and $1")" -gt 50 ]; }
clear_since() { tcpdump -tt -n -r "$NETLAB_DIR/wire.pcap" "$of_hosts and not ip proto 50" 2> /dev/null | awk -v since="$1" '$1 > since { n++ } END { print n + 0 }'; }

netlab_capture wire wan gm1
netlab_start flood h1 ping -q -i 0.002 192.168.14.10
check "until its first command the container forwards in clear" netlab_wait 20 sees 'not ip proto 50'
begin
check "which closes the branch" netlab_wait 10 test -s "$NETLAB_DIR/closed_at"
check "its member registers" netlab_wait 30 netlab_registered 1
check "its hosts are heard in ESP" netlab_wait 20 sees 'ip proto 50'
check "the device is named as the configuration has it" netlab_in gm1 ip link show lan0
netlab_stop wire INT
check "since it was closed nothing left in clear" [ "$(clear_since "$(cat "$NETLAB_DIR/closed_at")")" = 0 ]
e2e_end
