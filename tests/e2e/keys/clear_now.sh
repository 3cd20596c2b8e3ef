#!/usr/bin/env bash
# A multicast deletes the group's KEK, but the members cannot register yet. "clear members G1 now" must still reach them under the deleted KEK.
# They delete their keys, and talk again within seconds of reaching the server.
set -u
E2E=qcn
. "$(dirname "$0")/../../lib/e2e.sh"

netlab_up 3 1
e2e_one_lan ks1 gm1 gm2 gm3
netlab_psk > /dev/null
netlab_ksd_conf 1
sed -i -e 's| ack = "sha256";||; s|rekey = {|& transport = "multicast"; address = "239.1.1.1";|' "$NETLAB_DIR/ksd1.conf"
e2e_start_ksd
require "the key server is ready" e2e_ready
for n in 1 2 3; do
    netlab_gm_conf $n 10.1.11.2
    netlab_start_gm $n
done
for n in 1 2 3; do require "gm$n is registered" netlab_wait 30 netlab_registered $n; done
talk() { # FROM TO
    netlab_in "h$1" ping -q -c 1 -W 1 "192.168.$((12 + $2)).10"
}
all_talk() { talk 1 2 && talk 2 3 && talk 3 1; }
check "all talk" netlab_wait 10 all_talk

heard() { for n in 1 2 3; do e2e_log_at_least "gm$n" GM_RECV_REKEY "$1" || return 1; done; }
require "the key server receives nothing" netlab_in ks1 nft "add table ip deaf;
    add chain ip deaf in { type filter hook input priority 0; }; add rule ip deaf in udp dport 848 drop"
check "they are called to register anew" netlab_ksctl 1 clear members G1
check "each hears it" netlab_wait 10 heard 1
check "traffic goes on" all_talk
check "all keys are deleted" netlab_ksctl 1 clear members G1 now
check "each hears that, too" netlab_wait 5 heard 2
netlab_in ks1 nft delete table ip deaf
came() { for n in 1 2 3; do e2e_log_at_least "gm$n" GM_REGS_COMPL 2 || return 1; done; }
check "each has come within seconds" e2e_within 9 came
check "all talk again" e2e_within 3 all_talk
e2e_end
