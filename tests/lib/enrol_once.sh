#!/usr/bin/env bash
# enrol_once.sh PROGRAMS - enrols a router with a temporary key server, and prints the configuration file that it got.
set -euo pipefail
[ -n "${ENROL_ONCE_ISOLATED:-}" ] || exec env -i "PATH=$PATH" ENROL_ONCE_ISOLATED=1 unshare --net --mount "$0" "$@"
. "$(dirname "$0")/../../deploy/netlab.sh"
bin=$(realpath "$1")
NETLAB_DIR=$(mktemp -d)
trap 'netlab_stop ksd; rm -rf "$NETLAB_DIR"' EXIT
cd "$NETLAB_DIR"
umask 077
mount -t tmpfs tmpfs /dev/shm # The server keeps its log mark there.
printf '%s\n' 'link set lo up' 'link add wan0 up type veth peer name lan0' 'link set lan0 up' \
    'address add 10.1.11.2/32 dev lo' 'address add 10.1.13.2/24 dev wan0' 'address add 192.168.13.1/24 dev lan0' | ip -batch -
netlab_psk > /dev/null
netlab_ksd_conf 1
sed -i 's/algorithm = "rsa"; bits = 2048;/algorithm = "ecdsa256";/' ksd1.conf
echo 'cluster = { listen = "10.1.11.2"; };' >> ksd1.conf
"$bin/ksd" -c ksd1.conf >> log 2>&1 &
echo $! > ksd.pid

issue_token() { "$bin/ksctl" cluster init; "$bin/ksctl" enrol token G1 10.1.13.2 > token; }
netlab_wait 120 issue_token && "$bin/gm-agent" -c "$PWD/gm-agent.conf" enrol --server 10.1.11.2 --token - < token >> log 2>&1 ||
    { cat log >&2; exit 1; }
grep -v '^#' gm-agent.conf
