#!/usr/bin/env bash
# A trailing ? lists the next words and never runs the command, at every position of every command of ksctl and gm-agent.
set -u
E2E=qqm
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
# Commands run on the second router, which has no agent, so close, open and enrol would take effect there. The mounts protect the
# host's configuration and hide its service manager.
generated() { # MODE
    netlab_in gm2 env -C "$dir/work" PATH="$NETLAB_BIN:$PATH" ENROL_TOKEN="$token" unshare --mount sh -c \
        'mount --bind -o ro /etc /etc && mount -t tmpfs tmpfs /run && exec "$@"' - \
        python3 -B "$root/tests/e2e/api/question_mark.py" "$1" "$(find "$dir" -name ksd.sock)" "$dir/gm1.sock" "$(< "$dir/gm1.pid")"
}
# These are the names that the examples use. Debugging is on, so that undebug would change something.
populate() {
    netlab_ksctl 1 branch add 10.1.14.2 --group G1 --site York && netlab_ksctl 1 branch add 10.1.15.2 --group G1 --site Leeds &&
        netlab_ksctl 1 token create noc --role viewer && token=$(netlab_ksctl 1 enrol token G1 10.1.14.2) &&
        netlab_ksctl 1 debug crypto isakmp error && netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$dir/gm1.conf" debug crypto isakmp error &&
        netlab_ksctl 1 policy export "$dir/work/groups.conf" && cp "$dir/gm2.conf" "$dir/work" &&
        cp "$dir/psk" "$dir/work/secret" && cp "$root/tests/unit/ios/samples/plain.cfg" "$dir/work/ks1.cfg"
} > "$dir/populate.log" 2>&1

mkdir "$dir/work"
netlab_up 2 1
netlab_psk > /dev/null
install -m 600 "$dir/psk" "$dir/backup.key"
require "the key server is ready" netlab_cluster 1
netlab_gm_conf 1 10.1.11.2
netlab_gm_conf 2 10.1.11.2
netlab_start_gm 1
require "a router registers" netlab_wait 30 grep -q GM_INSTALL_POLICIES_SUCCESS "$dir/gm1.log"
require "the lab has branches, tokens and files" populate

check "? lists the next words of gm-agent and changes nothing" generated gm-agent
check "? lists the next words of ksctl and changes nothing" generated ksctl
check "the comparison notices commands that run" generated control
e2e_end
