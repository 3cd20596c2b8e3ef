#!/usr/bin/env bash
# A member that missed a rekey while its network was away can talk again seconds after it is back, and says what happened. The same where
# no device tells that the network was away, and where the key server was started anew meanwhile.
set -u
E2E=qbh
. "$(dirname "$0")/../../lib/e2e.sh"

member() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" show crypto gdoi json | jq -r "$1"; }
registrations() { member .member.registrations; }
answers() { netlab_in h1 ping -q -c 1 -W 1 192.168.14.10 && netlab_in h2 ping -q -c 1 -W 1 192.168.13.10; }
# Both sides send on the newest key, so that one who lacks it hears nothing.
newest() { netlab_api 1 /v1/groups/G1/policy | jq -r '.teks[-1].spi'; }
sends_on() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" show crypto gdoi json | json_test --arg spi "$2" '.teks[] | select(.sends) | .spi == $spi'; }
rekey_without_gm1() { # until the key server has given gm1 up and gm2 sends on the new key
    local done_before spi
    done_before=$(e2e_log_count ksd1 'REKEY_DONE.* 1 silent')
    netlab_ksctl 1 rekey G1 > /dev/null || return 1
    netlab_wait 90 e2e_log_at_least ksd1 'REKEY_DONE.* 1 silent' $((done_before + 1)) || return 1
    spi=$(newest) # not before: the rekey may have waited for the one before it
    netlab_wait 90 sends_on 2 "$spi"
}
back_within() { # SECONDS: from now on until both sides answer
    local begun=$SECONDS
    e2e_within "$1" answers || return 1
    echo "# both sides answer $((SECONDS - begun)) s after the network is back"
}
link() { # up | down: the wire between gm1 and the WAN
    ip -n "$(netlab_ns wan)" link set gm1 "$1"
    [ "$1" = down ] || ip -n "$(netlab_ns wan)" route replace 192.168.13.0/24 via 10.1.13.2
}
drop_all() { # add | del: somewhere in the WAN, all that gm1 sends and is sent
    ip -n "$(netlab_ns wan)" rule "$1" from 10.1.13.0/24 blackhole
    ip -n "$(netlab_ns wan)" rule "$1" to 10.1.13.0/24 blackhole
    ip -n "$(netlab_ns wan)" rule "$1" from 192.168.13.0/24 blackhole
    ip -n "$(netlab_ns wan)" rule "$1" to 192.168.13.0/24 blackhole
}

NETLAB_QUICK=1 # a member that does not answer is given up after ten seconds
e2e_start 7200 86400
require "hosts behind them answer each other" netlab_wait 10 answers

away=$SECONDS
link down
check "a rekey that gm1 misses" rekey_without_gm1
echo "# gm1 was without a network for $((SECONDS - away)) s"
link up
check "with a device that was down: seconds later it can talk" back_within 12
check "it registered once more" [ "$(registrations)" = 2 ]
check "and says why" e2e_log_at_least gm1 "GM_BEHIND.*newest rekey is [0-9]+, ours [0-9]+" 1

drop_all add
check "a rekey that gm1 misses, and no device tells of it" rekey_without_gm1
drop_all del
check "packets under the new key tell it: seconds later it can talk" back_within 20
check "it registered once more" [ "$(registrations)" = 3 ]

link down
check "a rekey that gm1 misses" rekey_without_gm1
netlab_stop ksd1
e2e_start_ksd
check "the key server was started anew" e2e_ready
link up
check "which knows gm1's SA no more: seconds later it can talk" back_within 25
check "it registered once more" [ "$(registrations)" = 4 ]
check "gm2 never had to" [ "$("$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf" show crypto gdoi json | jq .member.registrations)" = 1 ]
e2e_end
