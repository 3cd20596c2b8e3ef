#!/usr/bin/env bash
# Announcements between key servers, by a program in another language that was written from docs/protocols/announcements.md alone: it makes and reads the page's worked
# example, octet for octet, two of it find their primary, and it plays all roles against ksd, as well as what ksd must refuse. Then it is the key server
# that coop-learn is to learn from.
set -u
INTEROP=qco
. "$(dirname "$0")/../lib/interop.sh"
here=$root/tests/interop
log=$NETLAB_DIR

# Two ends at loopback addresses of the client, until one has said what is waited for.
peer() { # OWN OTHER PRIORITY
    netlab_start "peer$1" client /usr/bin/python3 "$here/coop_peer.py" --listen "127.84.8.$1" --port 10848 --peer "127.84.8.$2" --psk example --priority "$3"
}
learn() { # OUT: what 127.84.8.4 says to a peer that keeps quiet
    netlab_start told client "$QUORATE_BIN/coop-learn" --listen 127.84.8.3:10848 --peer 127.84.8.4:10848 --psk-file "$log/example" --out "$log/$1" --note "run $1"
    netlab_wait 60 said "$1" 51414e4e
    netlab_stop told
}
said() { grep -q -- "$2" "$log/$1" || { cat "$log/$1"; return 1; }; }
differ() { "$QUORATE_BIN/coop-learn" diff "$log/one" "$log/two" > "$log/diff"; [ $? = 1 ]; }

check "the worked example" /usr/bin/python3 "$here/coop_peer.py" --example "$root/docs/protocols/announcements.md"

interop_net
INTEROP_GROUP='short_lifetimes = true; coop = { priority = 100; refresh_s = 1; patience_s = 2; retries = 0; peers = ( { address = "10.7.0.2"; } ); };'
require "ksd is ready" interop_ksd aes256-sha256-modp2048
netlab_in client /usr/bin/python3 "$here/coop_trial.py" 10.7.0.2 10.7.0.1 "$(cat "$NETLAB_DIR/psk")" secondary refused members split primary founded_anew > "$log/trial.log" 2>&1 &
trial=$!

peer 1 2 50
peer 2 1 60
check "the better one is primary" netlab_wait 60 said peer2.log 'role primary'
check "the other one takes its key" netlab_wait 60 said peer1.log 'key 0x.* new'

printf 'example\n' > "$log/example"
for run in one:100 two:101; do
    peer 4 3 "${run#*:}"
    learn "${run%:*}"
    netlab_stop peer4
done
check "coop-learn has phase 1" said told.log 'phase 1 is up, aes256-sha256-ecp256, DOI 2'
check "and what was said, in clear" said one '"hash":"good, over all behind it".*51414e4e'
check "two runs differ" differ
check "in the priority, whose octet is found" said diff 'at 58: 64, 65'
check "the transcript is its owner's alone" [ "$(stat -c %a "$log/one")" = 600 ]

wait $trial
ended=$?
grep -E '^(ok|NOT OK) - ' "$log/trial.log"
passed=$((passed + $(grep -c '^ok - ' "$log/trial.log")))
failed=$((failed + $(grep -c '^NOT OK - ' "$log/trial.log")))
check "all roles were played" [ "$ended" = 0 ]
listed() { netlab_in server "$QUORATE_BIN/ksctl" show crypto gdoi ks members | grep -c 'Group Member ID *: 10\.64\.'; }
check "ksd shows the members that are registered there, and forgot those of before" [ "$(listed)" = 3 ]
interop_end
