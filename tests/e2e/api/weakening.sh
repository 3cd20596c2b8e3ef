#!/usr/bin/env bash
# Sends each change that loses protection or restores access through each interface, which must refuse it unless it is confirmed.
# Checks "Revoked means out" and "The branch encrypts" (docs/security/model.md). SEED selects the additional random ACL edits.
set -u
E2E=qwk
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
export SUDO_USER=root PATH=$NETLAB_BIN:$PATH PYTHONPATH=$root/tests/lib
cd "$NETLAB_DIR" || exit 1
umask 077

# Most of the time is spent waiting for commits, so three separate clusters share the cases. Each has one server and one agent.
netlab_up 3 3
netlab_psk > /dev/null
for n in 1 2 3; do
    address=$(netlab_ks_net $n).2
    mkdir ks$n.data
    tee node$n.conf > ksd$n.conf <<CONF
node = { listen = "$address"; data_dir = "$PWD/ks$n.data"; node_key_file = "$PWD/ks$n.key"; };
cluster = { listen = "$address"; };
CONF
    netlab_start ksd$n ks$n ksd -c "$PWD/ksd$n.conf"
    netlab_gm_conf $n "$address"
    require "ks$n is ready" netlab_wait 30 netlab_founds $n
    netlab_start_gm $n
    SHARE=$n ADDRESS=$address KSCTL_SERVER=$PWD/ks$n.data/ksd.sock \
        netlab_in gm$n python3 -B -u "$root/tests/e2e/api/weakening/main.py" "${SEED:-1}" &
    senders[n]=$!
done
for n in 1 2 3; do check "ks$n refuses each weakening until it is confirmed, and accepts the other changes" wait "${senders[n]}"; done
e2e_end
