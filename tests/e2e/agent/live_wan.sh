#!/usr/bin/env bash
# Turns encryption on and off on a WAN in use, with the user backend. tests/vm/guest/live_wan.sh does the same with xfrm.
set -u
E2E=qlw
NETLAB_QUICK=1
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/live_wan.sh"

# As with e2e_within, the limit is strict on a machine that has nothing else to do.
gap_limit_ms() { awk -v cores="$(nproc)" '{ factor = 1 + int($1 / cores); print 2000 * (factor < 4 ? factor : 4) }' /proc/loadavg; }

netlab_up 2 1
netlab_ksd_conf 1
(umask 077; netlab_psk > "$NETLAB_DIR/backup.key")
live_wan user

check "a backup is taken during the rollout" e2e_direct 1 ctl cluster backup "$NETLAB_DIR/backup"
check "an unknown mode is rejected" prints 'expected receive-only, passive or encrypt' ctl policy mode on
check "and so is an unknown group" prints 'Group not found' ctl policy mode G9 passive --yes
check "--yes overrides a refusal" prints 'mode encrypt, was receive-only' ctl policy mode encrypt --yes
check "a later token has no warning" prints '^gm-agent enrol' ctl enrol command 10.1.15.2

check "a running branch is removed" ctl branch remove 10.1.14.2
check "its attempts are only a note" netlab_wait 60 prints '^Status: healthy.*note +A removed router at 10.1.14.2' ctl status
check "which does not offer to enrol it" output_omits enrol

second='{ name = "G2"; identity = 2; server_address = "10.1.11.2"; policy = ( { src = "172.16.0.0/12"; dst = "172.16.0.0/12"; } ); }'
ctl policy export | sed "s|^groups = (|& $second,|" > "$NETLAB_DIR/groups.conf"
check "a second group is added" prints 'G2' ctl policy apply "$NETLAB_DIR/groups.conf"
check "an enrolment now needs the group" prints 'there are 2 groups.*enrol command G1 10.1.16.2' ctl enrol command 10.1.16.2
check "and so does a mode change" prints 'there are 2 groups' ctl policy mode passive
check "-g selects it" prints 'group G2: mode receive-only' ctl -g G2 policy mode receive-only
check "status counts only that group's branches" prints 'not encrypted yet in 1 of 2 groups.*G2: next step: enrol every site' ctl status

netlab_stop ksd1
sed -i 's/ks1\.data/restored.data/' "$NETLAB_DIR/ksd1.conf"
check "the backup from the rollout is restored" netlab_in ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf" --restore "$NETLAB_DIR/backup"
e2e_start_ksd
netlab_stop gm1
check "site 1 registers with the restored server" start_agent 1
check "the group keeps encrypt mode" netlab_wait 30 prints '"mode": "encrypt"' ctl show groups --json
check "and the removal" netlab_wait 30 prints 10.1.14.2 ctl branch list --removed
e2e_end
