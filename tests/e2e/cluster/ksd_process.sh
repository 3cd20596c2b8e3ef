#!/usr/bin/env bash
# ksd as a process, alone: arguments, exit codes, what it says of a bad file, SIGHUP, SIGTERM, kill -9, files and their modes.
# Needs no privileges: loopback and ports above 1024.
set -u
E2E=qkp
. "$(dirname "$0")/../../lib/e2e.sh"
ksd=$NETLAB_BIN/ksd
dir=$NETLAB_DIR
port=$((20000 + $$ % 6000 * 2)) # below those that the kernel gives away
api_port=$((port + 1))
pid=
trap 'netlab_down; umount -q "$dir/small" 2> /dev/null' EXIT

config() { # [GROUP NAME...]
    local name comma='' groups=''
    for name in "$@"; do
        groups="$groups$comma
    { name = \"$name\"; identity = ${name#G}; server_address = \"127.0.0.1\";
      policy = ( { src = \"10.0.0.0/8\"; dst = \"10.0.0.0/8\"; } ); }"
        comma=,
    done
    cat > "$dir/ksd.conf" <<CONF
node = { listen = "127.0.0.1"; port = $port; data_dir = "$dir/data"; node_key_file = "$dir/node.key"; };
api = { listen = "127.0.0.1"; port = $api_port; };
signing = { algorithm = "ecdsa256"; };
psk = ( { peer = "127.0.0.0/8"; secret = "a long secret of $dir"; } );
groups = ($groups
);
CONF
    chmod 600 "$dir/ksd.conf"
}

start() {
    "$ksd" -c "$dir/ksd.conf" "$@" >> "$dir/ksd.log" 2>&1 &
    pid=$!
    echo "$pid" > "$dir/ksd.pid"
}
stop() { # SIGNAL; the exit code
    kill "-$1" "$pid"
    wait "$pid"
    local code=$?
    rm -f "$dir/ksd.pid"
    return $code
}
api() { curl -fsS "http://127.0.0.1:$api_port$1" 2>/dev/null; }
ended() { ! grep -qs '^State:.[^Z]' "/proc/$pid/status"; }
ready() { netlab_wait 20 api /readyz; }
has_group() { api /v1/groups | json_test --arg name "$1" '[.groups[].name] | index($name) != null'; }
has_no_group() { api /v1/groups | json_test --arg name "$1" '[.groups[].name] | index($name) == null'; }
logged() { grep -q "$1" "$dir/ksd.log"; }
exits() { # CODE COMMAND...
    local want=$1
    shift
    "$@" > "$dir/out" 2> "$dir/err"
    local code=$?
    [ "$code" = "$want" ] || { echo "exit $code, wanted $want"; cat "$dir/out" "$dir/err"; return 1; }
}
says() { grep -q "$1" "$dir/$2" || { cat "$dir/out" "$dir/err"; return 1; }; }
mode_of() { [ "$(stat -c %a "$1")" = "$2" ]; }

# A second server joins through a listener that accepts and never replies. /livez must outlast the five seconds after
# which a blocked event loop counts as dead, so this runs alongside the other checks.
stalled_join() {
    local joiner timer zeros
    python3 -c 'import socket
listener = socket.create_server(("127.0.0.1", 0))
listener.settimeout(60)
print(listener.getsockname()[1], flush=True)
connection = listener.accept()[0]
print("accepted", flush=True)
while connection.recv(4096): pass' > "$dir/mute.out" &
    netlab_wait 10 test -s "$dir/mute.out" || return
    cat > "$dir/joiner.conf" <<CONF
node = { listen = "127.0.0.2"; data_dir = "$dir/joiner"; node_key_file = "$dir/joiner.key"; };
api = { listen = "127.0.0.2"; port = $api_port; };
cluster = { listen = "127.0.0.2"; join = "127.0.0.1:$(head -n 1 "$dir/mute.out")"; };
CONF
    chmod 600 "$dir/joiner.conf"
    zeros=$(printf %032d 0)
    "$ksd" -c "$dir/joiner.conf" --join "qj1.$zeros.$zeros$zeros.$zeros$zeros" > "$dir/joiner.log" 2>&1 &
    joiner=$!
    echo "$joiner" > "$dir/joiner.pid"
    netlab_wait 20 grep -q accepted "$dir/mute.out" || return
    sleep 5.5 &
    timer=$!
    ask() { curl -sS -m 3 --unix-socket "$dir/joiner/ksd.sock" "${@:2}" "http://localhost$1"; }
    ask /v1/cluster/init -X POST | grep -q 'a join request is in progress' || return
    wait "$timer"
    ask /livez -f > /dev/null || return
    kill -TERM "$joiner"
    wait "$joiner"
}
stalled_join &
stalled=$!

# SIGTERM reaches a server while its "cluster join" request waits at a suspended key server, which then uses the token.
stop_during_join() {
    local name host=3 founder newcomer token
    for name in founder newcomer; do
        cat > "$dir/$name.conf" <<CONF
node = { listen = "127.0.0.$host"; port = $port; data_dir = "$dir/$name"; node_key_file = "$dir/$name.key"; };
api = { listen = "127.0.1.$host"; port = $api_port; };
cluster = { listen = "127.0.0.$host"; port = $port; };
CONF
        chmod 600 "$dir/$name.conf"
        host=4
    done
    launch() { "$ksd" -c "$dir/$1.conf" "${@:2}" >> "$dir/$1.log" 2>&1 & echo $! > "$dir/$1.pid"; }
    ctl() { "$NETLAB_BIN/ksctl" -s "$dir/$1/ksd.sock" "${@:2}"; }
    probe() { curl -fs --unix-socket "$dir/$1/ksd.sock" "http://localhost/$2" > /dev/null; }
    # shellcheck disable=SC2317 # netlab_wait calls it
    requested() { ss -Htn state established src "127.0.0.3:$api_port" | grep -q '^[1-9]'; }
    launch founder --init
    founder=$!
    launch newcomer
    newcomer=$!
    netlab_wait 20 probe founder readyz && netlab_wait 20 probe newcomer livez && token=$(ctl founder cluster token) || return
    kill -STOP "$founder"
    ctl newcomer cluster join "127.0.0.3:$api_port" "$token" > /dev/null 2>&1 &
    netlab_wait 10 requested && kill -TERM "$newcomer" && probe newcomer livez
    kill -CONT "$founder"
    netlab_wait 5 grep -q STOPPED "$dir/newcomer.log" && wait "$newcomer" && test -e "$dir/newcomer/cluster.crt" || return
    launch newcomer
    netlab_wait 20 probe newcomer readyz || return
    kill -TERM "$founder" $!
    wait "$founder" && wait $!
}
stop_during_join &
stopped_joining=$!

config G1 G2
check "--version" exits 0 "$ksd" --version
check "the version is told" says '^ksd [0-9]' out
check "--help" exits 0 "$ksd" --help
check "an unknown argument ends with 2" exits 2 "$ksd" --nonsense
check "an option is not a file name" exits 2 "$ksd" --make-node-key --test
check "two modes are rejected" exits 2 "$ksd" --make-node-key "$dir/unwanted.key" -t
check "a good file passes -t" exits 0 "$ksd" -c "$dir/ksd.conf" -t
check "and nothing was made" test ! -e "$dir/data"
check "a missing file ends with 2" exits 2 "$ksd" -c "$dir/nothing.conf"
check "and it is named" says "$dir/nothing.conf:0: " err
sed -i '3s/ecdsa256/rot13/' "$dir/ksd.conf"
check "a bad file ends with 2" exits 2 "$ksd" -c "$dir/ksd.conf"
check "file, line and what was expected are told" says "$dir/ksd.conf:3: .*rsa" err
check "the secret is not" bash -c "! grep -q 'a long secret' '$dir/err'"
config G1 G2
chmod 644 "$dir/ksd.conf"
check "a file that others can read ends with 2" exits 2 "$ksd" -c "$dir/ksd.conf" -t
chmod 600 "$dir/ksd.conf"

start
check "ready" ready
check "both groups are served" has_group G2
check "the node key is private" mode_of "$dir/node.key" 600
check "the data directory is private" mode_of "$dir/data" 700
check "no capability is left" bash -c "grep -q '^CapEff:[[:space:]]*0*$' /proc/$pid/status"
check "no new privileges" bash -c "grep -q '^NoNewPrivs:[[:space:]]*1$' /proc/$pid/status"
cp "$dir/ksd.conf" "$dir/second.conf"
sed -i "s#/data#/data2#; s#/node\\.key#/node2.key#" "$dir/second.conf"
check "a second server on the same port ends with 1" exits 1 "$ksd" -c "$dir/second.conf"
check "and says why" says 'SOCKET_ERROR.*bind' err
log_files() { stat -c '%n %i' "$dir"/data/wal/*; }
before=$(log_files)
check "one by hand beside the service, with its file, ends with 1" exits 1 "$ksd" -c "$dir/ksd.conf"
check "and says why" says 'in use by another ksd' err
check "and the log is that of the first" [ "$(log_files)" = "$before" ]

config G1 G3
kill -HUP "$pid"
check "SIGHUP: a new group comes" netlab_wait 10 has_group G3
check "SIGHUP: one that left the file goes" netlab_wait 10 has_no_group G2
check "and it is logged" netlab_wait 5 logged 'GROUP_REMOVED: Group G2'
echo 'nonsense' >> "$dir/ksd.conf"
kill -HUP "$pid"
check "SIGHUP with a bad file is an event with its line" netlab_wait 5 logged "CONFIG_ERROR: $dir/ksd.conf:[0-9]*: "
check "and changes nothing" has_group G3
config G1 G3
sed -i "2s/$api_port/1/" "$dir/ksd.conf"
kill -HUP "$pid"
check "SIGHUP: what needs a restart is said" netlab_wait 5 logged "CONFIG_LATER: .*$dir/ksd.conf .*: api.listen"
config G1 G3
kill -PIPE "$pid" # what a peer causes that closes while we write
check "SIGPIPE does nothing" netlab_wait 5 has_group G3
check "SIGTERM ends with 0" stop TERM
check "and is logged" logged 'STOPPED: ksd stopped: SIGTERM'

start
check "ready after a restart" ready
check "with the groups of before" has_group G3
before=$(api /v1/groups/G1 | jq .generation)
stop KILL 2> /dev/null
start
check "ready after kill -9" ready
check "with the same keys" same_value "$(api /v1/groups/G1 | jq .generation)" "$before"
check "SIGINT ends with 0" stop INT

# hold_start SIGNAL: sends it after ksd has read its file and before its event loop polls. A full log pipe holds ksd there.
hold_start() {
    rm -rf "$dir/data" "$dir/pipe"
    config G1
    mkfifo "$dir/pipe"
    exec 7<> "$dir/pipe"
    dd if=/dev/zero of="$dir/pipe" oflag=nonblock bs=4k count=1024 2> /dev/null
    "$ksd" -c "$dir/ksd.conf" 2> "$dir/pipe" 7<&- &
    pid=$!
    echo "$pid" > "$dir/ksd.pid"
    netlab_wait 20 test -d "$dir/data" || return
    config G1 G3
    kill "-$1" "$pid"
    tr -d '\0' < "$dir/pipe" >> "$dir/ksd.log" 7<&- &
}
for signal in TERM INT; do
    hold_start $signal
    netlab_wait 20 ended
    check "SIG$signal during startup ends with 0" stop KILL 2> /dev/null
done
hold_start HUP
check "SIGHUP during startup is neither fatal nor lost" netlab_wait 20 has_group G3
exec 7<&-
stop_under_signals() {
    local signals=(TERM HUP INT) n end=$((SECONDS + 60))
    for ((n = 0; SECONDS < end; n++)); do
        kill "-${signals[n % 3]}" "$pid" 2> /dev/null || break
        sleep 0.001
    done
    stop KILL 2> /dev/null
}
check "further signals do not disturb the shutdown" stop_under_signals

# What systemd is told: a socket that writes down what it gets.
e2e_notify_socket
told() { grep -q "$1" "$dir/notify.out"; }
export NOTIFY_SOCKET=$dir/notify.sock WATCHDOG_USEC=5000000
start
unset NOTIFY_SOCKET WATCHDOG_USEC
check "READY=1 is told" netlab_wait 10 told READY=1
check "the state, too" netlab_wait 10 told STATUS=serving
check "the watchdog is fed" netlab_wait 10 told WATCHDOG=1
rekey() { curl -fsS --unix-socket "$dir/data/ksd.sock" -X POST "http://localhost/v1/groups/$1/rekey" 2>/dev/null; }
ready
check "a rekey on request is committed" test "$(rekey G1 | jq .seq)" = 1
check "of an unknown group it is not" bash -c "! curl -fsS --unix-socket '$dir/data/ksd.sock' -X POST http://localhost/v1/groups/G9/rekey 2>/dev/null"
stop TERM
check "STOPPING=1 is told" netlab_wait 5 told STOPPING=1
netlab_stop notify

# A full disk: a named reason, an orderly end, and everything there again once there is room.
edit() { # SECONDS
    curl -sS --unix-socket "$dir/small/data/ksd.sock" -X PATCH -H 'Content-Type: application/json' -H 'If-Match: *' \
        -d "{\"tek\": {\"lifetime_s\": $1}}" http://localhost/v1/policy/groups/G1
}
warns_of_disk() { curl -sS --unix-socket "$dir/small/data/ksd.sock" http://localhost/v1/health | json_test 'any(.problems[]; .cause == "disk-space")'; }
full_disk() {
    mkdir -p "$dir/small" && mount -t tmpfs -o size=24M tmpfs "$dir/small" || return 1
    sed -i "s#\"$dir/data\"#\"$dir/small/data\"#" "$dir/ksd.conf"
    start && ready || return 1
    ! warns_of_disk || { echo "the disk is nearly full from the start"; stop KILL; return 1; }
    head -c $(($(df -B1 --output=avail "$dir/small" | tail -n 1) - 1000000)) /dev/zero > "$dir/small/fill"
    netlab_wait 15 warns_of_disk || { stop KILL; return 1; }
    cat /dev/zero >> "$dir/small/fill" 2> /dev/null
    local i
    for ((i = 0; i < 400; i++)); do
        ended && break
        edit $((7200 + i)) > "$dir/out" 2>&1
    done
    netlab_wait 10 ended || { stop KILL; return 1; }
    wait "$pid"
    local code=$?
    [ "$code" = 1 ] || { echo "exit $code"; return 1; }
    logged 'STORAGE_FAILED' || return 1
    rm "$dir/small/fill"
    start && ready && stop TERM
}
if [ "$(id -u)" = 0 ] && unshare -m true 2> /dev/null; then
    check "a disk that fills is reported beforehand, and survived" full_disk
    umount "$dir/small"
    config G1 G3
fi
check "during a stalled join, /livez succeeds, commands are answered and SIGTERM ends with 0" wait "$stalled"
check "SIGTERM during 'cluster join' does not waste the token" wait "$stopped_joining"
check "no secret in the log" bash -c "! grep -q 'a long secret' '$dir/ksd.log'"
e2e_end
