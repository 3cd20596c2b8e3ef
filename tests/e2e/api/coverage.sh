#!/usr/bin/env bash
# Property test of the "coverage" field in replies to policy changes, against one key server on loopback. Needs no privileges.
# Usage: coverage.sh [SEED [CHANGES]]. coverage.py makes the changes, and tests/lib/coverage_oracle.py checks the replies.
set -u
E2E=qcv
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
port=$((20000 + $$ % 6000 * 2)) # below the ephemeral range
seed=1 changes=90
[ -z "${QUORATE_LONG:-}" ] || seed=$RANDOM changes=1500
export PYTHONPATH=$root/tests/lib PYTHONDONTWRITEBYTECODE=1

(umask 077 && cat > "$dir/ksd.conf") << CONF
node = { listen = "127.0.0.1"; port = $port; data_dir = "$dir/ksd.data"; node_key_file = "$dir/node.key"; };
api = { listen = "127.0.0.1"; port = $((port + 1)); socket = "$dir/ksd.sock"; };
signing = { algorithm = "ecdsa256"; };
psk = ( { peer = "127.0.0.0/8"; secret = "$(netlab_psk)"; } );
groups = ( { name = "G1"; identity = 1; server_address = "127.0.0.1"; policy = ( { src = "10.0.0.0/8"; dst = "10.0.0.0/8"; } ); } );
CONF
"$NETLAB_BIN/ksd" -c "$dir/ksd.conf" > "$dir/ksd.log" 2>&1 &
echo $! > "$dir/ksd.pid"

api() { curl -fsS --unix-socket "$dir/ksd.sock" "http://localhost$1"; }
ready() { api /readyz && api /v1/policy/groups/G1; }
require "the key server is ready" netlab_wait 20 ready
check "the reported coverage agrees with the oracle" python3 -u "$root/tests/e2e/api/coverage.py" "$dir/ksd.sock" "${1:-$seed}" "${2:-$changes}"
e2e_end
