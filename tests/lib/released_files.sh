# shellcheck shell=bash
# released_files.sh - the lab in which tests/vectors/record_files.sh records the files of a release, and in
# which tests/e2e/upgrade/released_files.sh starts this build on them. Sourced in place of e2e.sh.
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

environment=() # for the servers and the agent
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
sites_talk() { netlab_wait 20 netlab_in h1 ping -q -c 1 -W 1 192.168.14.10; }
api_certificate() {
    netlab_in ks1 openssl s_client -connect 10.1.11.2:8443 < /dev/null 2> /dev/null | openssl x509
}
