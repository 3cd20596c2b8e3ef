#!/usr/bin/env bash
# Every route that is not a GET refuses oversized bodies under a memory cap, and accepts its largest valid body.
set -u
E2E=qrl
. "$(dirname "$0")/../../lib/e2e.sh"
NETLAB_BIN=${QUORATE_BUILD:-$root/build/check}/bin # A memory cap does not work with ASan.

send() { PYTHONPATH=$root/tests/lib python3 -B "$root/tests/e2e/api/request_limits.py" "$1" "$NETLAB_DIR"; }

netlab_up 0 1
netlab_psk > /dev/null
require "the server is ready" netlab_cluster 1
check "oversized bodies are refused within four times their size" send refusals
check "repeated references to an attached file are limited" send files
check "a large body is freed outside the event loop" send release
check "the audit log names every branch of the largest import" send import
check "overlapping dry runs and changes all succeed" send overlap
check "the largest policies and lists of branches are accepted" send large
check "the other routes accept their largest body" send small
check "the server is still alive" netlab_api 1 /livez
e2e_end
