#!/usr/bin/env bash
# "ksctl branch remove --wait" fails if the keys of a renumbered group can only expire. The members are simulated third-party routers.
set -u
E2E=qxp NETLAB_CROWD=10.1.12.2
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
router=${QUORATE_BUILD:-$root/build/check}/tests/ios_member
cd "$NETLAB_DIR" || exit 1

api_is() { netlab_api "$1" "$2" | json_test "$3" > /dev/null; }
start_router() { # N SERVER
    netlab_start "gm$1" "gm$1" "$router" "10.1.$((12 + $1)).2" 3333 aes256-sha256-ecp256 "$(cat psk)" "$2"
    netlab_wait 10 grep -q '^registered' "gm$1.log"
}
renumber() { # SERVER
    netlab_in "ks$1" curl -fsS -o /dev/null --unix-socket "ks$1.data/ksd.sock" -X PATCH -H 'Content-Type: application/json' \
        -d '{"identity": 4444}' 'http://localhost/v1/policy/groups/G1?confirm=true'
}
wait_fails() { # SERVER ROUTER CAUSE
    netlab_ksctl "$1" json branch remove "$2" --wait > result.json
    [ $? = 1 ] && json_test ".access_ended == false and
        any(.evictions[]; .state == \"expiring\" and .ends > (now + 3600 | todate) and (.summary | test(\"$3\")))" < result.json
}

netlab_up 3 2
netlab_psk > /dev/null
for n in 1 2; do
    NETLAB_QUICK=1 netlab_ksd_conf $n
    sed -i 's/algorithm = "rsa"; bits = 2048;/algorithm = "ecdsa256";/; s/members = [[(]/& "10.1.15.2",/' ksd$n.conf
    sed -i 's/identity = 3333;/& profile = "routers";/; s/ ack = "sha256";/ ack = "none";/' ksd$n.conf
    [ $n = 1 ] || sed -i 's/name = "G1";/& upstream = { servers = [ "10.1.11.2" ]; };/' ksd$n.conf
    netlab_start ksd$n ks$n "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$n.conf"
    require "key server $n has keys" netlab_wait 30 api_is $n /v1/groups/G1/policy '.teks | length > 0'
done

require "a router registers with the server that follows the other" start_router 3 10.1.12.2
require "that server's group is renumbered" renumber 2
check "the wait fails, because only the external server can replace the keys" wait_fails 2 10.1.15.2 'until they expire'
netlab_stop ksd2

for n in 1 2; do require "router $n registers with the other server" start_router $n 10.1.11.2; done
require "its group is renumbered" renumber 1
for version in 2 3; do
    require "the signing key is rotated" netlab_ksctl 1 signing-key rotate
    require "the new group uses version $version" netlab_wait 20 api_is 1 /v1/groups/G1/policy ".kek.signing_version == $version"
done
check "the wait fails, because the remaining router cannot verify the reset" wait_fails 1 10.1.13.2 'cannot verify'
check "the group is still reset" netlab_wait 10 e2e_log_at_least ksd1 'KS_GROUP_RESET.*deleted or renumbered' 1
netlab_stop ksd1
e2e_start_ksd
require "the server restarts" e2e_ready
check "a repeated wait fails too" wait_fails 1 10.1.13.2 'cannot verify'
check "and reports the expiry as the end of access" json_test '.access_ends == .evictions[0].ends' < result.json
e2e_end
