#!/usr/bin/env bash
# The revocation matrix on a three-server cluster under traffic. This script builds the network;
# revocation.py has the table. Arguments are passed on to it. For QUORATE_PROTOCOL, see tests/lib/protocol.sh.
# Checks "Revoked means out" (docs/security/model.md): each withdrawal meets its deadlines.
set -u
. "$(dirname "$0")/../../lib/protocol.sh"
E2E=qrv
. "$(dirname "$0")/../../lib/e2e.sh"
matrix=$root/tests/e2e/keys/revocation.py
export NETLAB NETLAB_DIR NETLAB_BIN PYTHONPATH=$root/tests/lib PYTHONDONTWRITEBYTECODE=1

# The sites use 10.1.13.0 and up, so servers 3 and 4 move below them.
netlab_ks_net() { echo "10.1.$(($1 <= 2 ? 10 + $1 : $1))"; }
NETLAB_QUICK=1
NETLAB_IKE="certificate = \"$NETLAB_DIR/pki/ks%N.pem\"; private_key = \"$NETLAB_DIR/pki/ks%N.key\";$protocol_ike"
NETLAB_GROUP=$protocol_group
NETLAB_API="listen = [ \"127.0.0.1\", \"0.0.0.0\" ]; client_authority_file = \"$NETLAB_DIR/pki/client-ca.pem\";"

require "docs/security/model.md states the deadlines of the matrix" python3 "$matrix" document
require "the certificates are issued" python3 "$matrix" pki
sites=$(python3 "$matrix" sites)
netlab_up "$sites" 4
netlab_psk > /dev/null
require "three key servers form one cluster" netlab_cluster 3
netlab_ksd_cluster_conf 4
for ((n = 1; n <= sites; n++)); do
    netlab_gm_conf "$n" "$(netlab_ks_net $((n % 3 + 1))).2" "$(netlab_ks_net $(((n + 1) % 3 + 1))).2"
done

check "every withdrawal takes effect by its deadline" netlab_in wan python3 -u "$matrix" run "$@"
same_state() { netlab_ksctl 1 cluster check && sleep 1 && netlab_same 1 2 3; }
check "all three servers have the same state" netlab_wait 10 same_state
e2e_end
