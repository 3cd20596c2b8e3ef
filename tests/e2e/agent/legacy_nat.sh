#!/usr/bin/env bash
# An address that only the NAT of iptables-legacy leads to the LAN is not mistaken for transit traffic.
# The agent runs without root, as its service does, and then cannot list those tables.
set -u
E2E=qln
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"

netlab_up 2 1
netlab_in gm1 iptables-legacy -t nat -A PREROUTING -d 192.168.77.10 -j DNAT --to 192.168.13.10 || { netlab_down; skip "iptables-legacy has no NAT here"; }
netlab_in wan ip route add 192.168.77.0/24 via 10.1.13.2
netlab_psk > /dev/null
NETLAB_QUICK=1 require "the key server is ready" netlab_cluster 1
for n in 1 2; do netlab_gm_conf $n 10.1.11.2; done
netlab_start_gm 2

home=$NETLAB_DIR/service capabilities=+net_admin,+net_raw,+net_bind_service
mkdir "$home" && cp "$NETLAB_DIR/psk" "$NETLAB_BIN/gm-agent" "$home"
(umask 077; sed "s|$NETLAB_DIR|$home|g" "$NETLAB_DIR/gm1.conf" > "$home/gm1.conf")
chown -R 65534:65534 "$home" && chmod 711 "$NETLAB_DIR"
netlab_start gm1 gm1 unshare -m sh -c 'mount -t tmpfs tmpfs /dev/net && mknod -m 666 /dev/net/tun c 10 200 && exec "$@"' sh \
    setpriv --reuid 65534 --regid 65534 --clear-groups --inh-caps $capabilities --ambient-caps $capabilities "$home/gm-agent" -c "$home/gm1.conf"
require "both agents register" netlab_wait 30 eval 'e2e_log_at_least gm1 INSTALL_POLICIES_SUCCESS 1 && e2e_log_at_least gm2 INSTALL_POLICIES_SUCCESS 1'
check "the LAN is reachable" netlab_wait 10 netlab_in h2 ping -c 1 -W 1 192.168.13.10
check "so is the translated address" netlab_wait 5 netlab_in h2 ping -c 1 -W 1 192.168.77.10
e2e_end
