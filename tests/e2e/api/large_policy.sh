#!/usr/bin/env bash
# Editing one of many pre-shared keys leaves the others intact, also when edits are concurrent.
set -u
E2E=qlp
. "$(dirname "$0")/../../lib/e2e.sh"
cd "$NETLAB_DIR" || exit 1

patch_key() { # PEER JSON
    netlab_in ks1 curl -sS --max-time 60 -X PATCH -H 'Content-Type: application/json' -H 'If-Match: *' \
        -d "{\"psk\": {\"$1\": $2}}" http://127.0.0.1:8480/v1/policy
}
changes() { [ "$(patch_key "$2" "$3" | jq .count)" = "$1" ]; }
add_concurrently() {
    local i pids=()
    for i in 1 2 3 4; do
        changes 1 "10.201.0.$i" '{"secret": "added"}' &
        pids+=($!)
    done
    for i in "${pids[@]}"; do wait "$i" || return; done
}
has_keys() { [ "$(netlab_ksctl 1 policy export | grep -c '"10\.20[01]\.')" = "$1" ]; }

netlab_up 1 1
netlab_psk > /dev/null
netlab_ksd_conf 1
awk 'BEGIN { print "psk = ("; for (i = 0; i < 2000; i++)
    printf "%s{ peer = \"10.200.%d.%d\"; secret = \"a-sufficiently-long-key-%d\"; }\n", i ? "," : "", i / 250, i % 250, i; print ");" }' > keys.conf
chmod 600 keys.conf
e2e_start_ksd
require "the server is ready" e2e_ready
require "2,000 keys are applied" netlab_ksctl 1 policy apply keys.conf
check "concurrent edits each change one key" add_concurrently
check "no key is lost" has_keys 2004
check "a kept key has its original value" changes 0 10.200.0.7 '{"secret": "a-sufficiently-long-key-7"}'
check "it can be replaced" changes 1 10.200.0.7 '{"secret": "replaced"}'
check "repeating that changes nothing" changes 0 10.200.0.7 '{"secret": "replaced"}'
check "an unknown key cannot be kept" grep 'no such key' <(patch_key 10.202.0.1 '{"keep": true}')
e2e_end
