#!/usr/bin/env bash
# A member with the user back end that ends: for the next one, for good, and with its package, whose own script runs here. A "systemctl" of
# ours does what the unit says.
# Checks "The branch encrypts, and changes nothing else" (docs/security/model.md): a stopped service lets no protected cleartext out.
set -u
E2E=qrm
. "$(dirname "$0")/../../lib/e2e.sh"

ping_h2() { netlab_in h1 ping -q -c 2 -i 0.1 -W 1 192.168.14.10; }
closed() { ! ping_h2 > /dev/null; }
open_branch() { netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm-agent.conf" open; }
left() { netlab_in gm1 nft list tables | grep quorate; netlab_in gm1 ip rule | grep -E '84[0-9]{2}:'; netlab_in gm1 ip route show table all | grep -E 'gdoi0|prohibit'; }
nothing_left() { [ -z "$(left)" ]; }

e2e_start 7200 86400
cp "$NETLAB_DIR/gm1.conf" "$NETLAB_DIR/gm-agent.conf"
check "hosts answer each other" netlab_wait 10 ping_h2
refused() { ! open_branch 2> "$NETLAB_DIR/said" && grep -q 'stop it first' "$NETLAB_DIR/said"; }
check "a branch whose member runs is not opened" refused
check "and goes on" ping_h2
netlab_stop gm1
check "a stop leaves it closed" closed
in_clear() { netlab_count "$NETLAB_DIR/$1.pcap" 'dst net 192.168.14.0/24 and not ip proto 50'; }
router_talks() { netlab_in gm1 ping -q -c 2 -i 0.1 -W 1 192.168.14.10; netlab_in gm1 ping -q -c 2 -i 0.1 -W 1 -I 192.168.13.1 192.168.14.10; }
netlab_capture own wan gm1
router_talks > /dev/null 2>&1
netlab_stop own INT
check "for the router itself, too" [ "$(in_clear own)" = 0 ]
check "gm-agent open says what it does" bash -c "ip netns exec $(netlab_ns gm1) $NETLAB_BIN/gm-agent -c $NETLAB_DIR/gm-agent.conf open | grep -q 'IS OPEN'"
check "nothing of ours is left" nothing_left
check "once more is fine" open_branch

# The package goes, while the member runs.
netlab_start_gm 1
check "the member registers" netlab_wait 30 netlab_registered 1
mkdir "$NETLAB_DIR/bin"
ln -s "$NETLAB_BIN/gm-agent" "$NETLAB_DIR/bin/gm-agent"
pid=$(cat "$NETLAB_DIR/gm1.pid")
cat > "$NETLAB_DIR/bin/systemctl" <<STUB
#!/bin/bash
echo "systemctl \$*" >> $NETLAB_DIR/systemctl.out
[ "\$1" = stop ] && kill -$AGENT_STOP_SIGNAL $pid && while grep -qs '^State:.[^Z]' /proc/$pid/status; do sleep 0.05; done
STUB
chmod +x "$NETLAB_DIR/bin/systemctl"
sed "s#/etc/quorate/#$NETLAB_DIR/#; s#/run/systemd/system#$NETLAB_DIR#" "$root/deploy/debian/quorate-gm-agent.prerm" > "$NETLAB_DIR/prerm"
prerm() { netlab_in gm1 env PATH="$NETLAB_DIR/bin:$PATH" sh "$NETLAB_DIR/prerm" "$@"; }
check "an upgrade stops nothing" prerm upgrade 0.2.0
check "and hosts go on" ping_h2
removed() { prerm remove > "$NETLAB_DIR/prerm.out" && grep -q 'IS OPEN' "$NETLAB_DIR/prerm.out"; }
check "removed, it says that the branch is open" removed
check "it was stopped" grep -q '^systemctl stop gm-agent' "$NETLAB_DIR/systemctl.out"
check "nothing of ours is left" nothing_left
netlab_capture wire wan gm1
ping_h2 > /dev/null
netlab_stop wire INT
check "hosts talk in clear, as behind any router" [ "$(in_clear wire)" -gt 0 ]
e2e_end
