# shellcheck shell=bash
# released_files.sh - the lab in which tests/vectors/record_files.sh records the files of a release, and in
# which tests/e2e/upgrade/released_files*.sh start this build on them. Sourced in place of e2e.sh.
#
# The files contain paths, host names, node IDs and the boot ID. Private namespaces give every run the same
# paths and names, keep concurrent runs apart, and make each run look like a new boot.
[ -n "${RELEASED_FILES_INSIDE:-}" ] || RELEASED_FILES_INSIDE=1 exec unshare --mount --uts bash "$0" "$@"
mount -t tmpfs -o mode=755 tmpfs /run && mount -t tmpfs tmpfs /dev/shm || exit 1
hostname vm || exit 1 # The recorded API certificates contain this name.
E2E=qrf
. "$(dirname "${BASH_SOURCE[0]}")/e2e.sh"
rmdir "$NETLAB_DIR"
NETLAB_DIR=/run/quorate # An enrolled agent has its status socket here.
export STATE_DIRECTORY=$NETLAB_DIR
for n in 1 2 3 4; do echo "$(netlab_ks_net $n).2 ks$n.test"; done > /run/hosts
cat /proc/sys/kernel/random/uuid > /run/boot_id
mount --bind /run/hosts /etc/hosts && mount --bind /run/boot_id /proc/sys/kernel/random/boot_id || exit 1
netlab_up 2 4
cd "$NETLAB_DIR" || exit 1

current_level=$(grep -oP '\bCLUSTER_LEVEL = \K[0-9]+' "$root/storage/levels.h") || exit 1
environment=() # for the servers and the agent
# The programs then run shortly after that time of a recording, when its keys and certificates were valid.
set_clock() { # SECONDS_SINCE_1970
    gcc -shared -fPIC -O1 "$root/tests/lib/wall_offset.c" -o wall_offset.so || exit 1
    python3 -c 'import struct, sys; sys.stdout.buffer.write(struct.pack("q", int(sys.argv[1])))' \
        $(($1 + 10 - $(date +%s))) > offset
    environment=("WALL_OFFSET=$PWD/offset" "LD_PRELOAD=$PWD/wall_offset.so"
                 "ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0")
}
start_server() { # N [OPTION...]
    netlab_start "ksd$1" "ks$1" env "${environment[@]}" "$NETLAB_BIN/ksd" -c "$PWD/ksd$1.conf" "${@:2}"
}
start_agent() { # N
    netlab_start "gm$1" "gm$1" env "${environment[@]}" "$NETLAB_BIN/gm-agent" -c "$PWD/gm$1.conf"
}
logs() { netlab_wait 30 grep -Eq "$2" "$1.log"; }   # NAME PATTERN
api_has() { netlab_api "$1" "$2" | json_test "$3"; } # N PATH FILTER
answers() { netlab_wait 30 api_has "$@"; }
has_quorum() { answers "$1" /readyz '.reason == ""'; }
# Unlike netlab_api, this also reads the response of a server that is not ready.
readyz_has() { netlab_in "ks$1" curl -sS http://127.0.0.1:8480/readyz | json_test "$2"; } # N FILTER
readiness_is() { netlab_wait 30 readyz_has "$@"; }
sites_talk() { netlab_wait 20 netlab_in h1 ping -q -c 1 -W 1 192.168.14.10; }
api_certificate() {
    netlab_in ks1 openssl s_client -connect 10.1.11.2:8443 < /dev/null 2> /dev/null | openssl x509
}
