#!/usr/bin/env bash
# API transfers fail only when they stall. A backup and an upload each take about 35 s at 64 kbit/s, which is
# longer than the timeouts of ksctl and the server. All transfers run at the same time.
set -u
umask 077
# shellcheck disable=SC2034
E2E=qslowlink NETLAB_API='listen = [ "127.0.0.1", "10.1.11.2" ];'
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../lib/e2e.sh"
dir=$NETLAB_DIR
TRANSFER_S=34

branches() { # NETWORK COUNT
    echo identity,groups,site,secret
    for ((i = 0; i < $2; i++)); do
        echo "$1.$((i / 250)).$((i % 250 + 1)),G1,Branch office $i,0123456789-0123456789-0123456789-$i"
    done
}
limit() { # NAMESPACE INTERFACE BYTES
    netlab_in "$1" tc qdisc add dev "$2" root tbf rate "$(($3 * 8 / TRANSFER_S))bit" burst 4k latency 2s
}
timed() { # NAME COMMAND...: runs in the background, and records the exit status and the duration
    (
        SECONDS=0
        "${@:2}" > "$dir/$1.out" 2>&1 < /dev/null
        echo "$? $SECONDS" > "$dir/$1.result"
    ) &
}
ended() { # NAME STATUS
    local status seconds
    netlab_wait 90 test -s "$dir/$1.result" && read -r status seconds < "$dir/$1.result" || return
    [ "$status" = "$2" ] && [ "$seconds" -ge 30 ] && return
    echo "status $status after $seconds s: $(tail -c 300 "$dir/$1.out")"
    false
}

netlab_up 0 3
netlab_psk > /dev/null
openssl rand -hex 32 > "$dir/backup.key"
require "a cluster starts" netlab_cluster 1
branches 10.101 1000 > "$dir/stored.csv"
branches 10.102 2200 > "$dir/uploaded.csv"
require "branches are added" netlab_wait 20 netlab_ksctl 1 branch add --csv "$dir/stored.csv"
netlab_ksctl 1 token create officer --role crypto-officer > "$dir/token" 2> /dev/null
netlab_ksctl 1 cluster authority > "$dir/ca.pem"
require "a local backup is taken" netlab_ksctl 1 cluster backup "$dir/local.backup"
require "HTTPS is available" netlab_wait 20 e2e_log_at_least ksd1 API_TLS 1
require "the download is limited" limit wan ks2 "$(stat -c %s "$dir/local.backup")"
# On the link to the server, the upload would displace the download's acknowledgements.
require "the upload is limited" limit ks3 wan0 280000
netlab_start silent ks3 python3 -u -c '
import signal, socket
listener = socket.create_server(("127.0.0.1", 8080))
print("listening")
signal.pause()'
require "a silent server listens" netlab_wait 20 grep -q listening "$dir/silent.log"

remote=("$NETLAB_BIN/ksctl" -s https://10.1.11.2:8443 --ca "$dir/ca.pem" --token-file "$dir/token")
timed backup netlab_in ks2 script -qec "${remote[*]@Q} cluster backup ${dir@Q}/remote.backup" /dev/null
timed upload netlab_in ks3 "${remote[@]}" branch add --csv "$dir/uploaded.csv" --dry-run
timed stall netlab_ksctl 3 -s http://127.0.0.1:8080 --token-file "$dir/token" cluster backup "$dir/stalled.backup"

check "a slow backup completes" ended backup 0
check "it is intact" "$NETLAB_BIN/ksd" --check "$dir/remote.backup"
check "a terminal shows its progress" grep -Eq 'Received [0-9]+ of [0-9]+ kB \([0-9]+%\)' "$dir/backup.out"
check "a slow upload completes" ended upload 0
check "a script sees no progress" [ "$(grep -c $'\r' "$dir/upload.out")" = 0 ]
check "a stalled backup fails" ended stall 3
check "the error names the stall" grep -q 'no data was transferred for 30 s' "$dir/stall.out"
check "it leaves no file" [ ! -e "$dir/stalled.backup" ]
e2e_end
