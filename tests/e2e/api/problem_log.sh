#!/usr/bin/env bash
# With default timers and nobody polling, a site loses its WAN and returns. The syslog server and the webhook of
# docs/monitor/monitoring.md must receive the problem and its end, from one of the three key servers.
set -u
E2E=qpl
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
cd "$NETLAB_DIR" || exit 1

from_guide() { sed -n "/^$1 = /,/^\`\`\`/ { /^\`/ !p }" "$root/docs/monitor/monitoring.md"; }
paths_work() { netlab_ksctl 1 path list | grep -q '^Paths: 6 working'; }
# The count includes the other servers' messages, so a duplicate fails.
has_received() { [ "$(grep -c "$2" "$1.log")" = "$3" ]; } # RECEIVER PATTERN COUNT

cat > receiver.py <<'PY'
import http.server
import json
import socket
import sys


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"], flush=True)
        self.send_response(204)
        self.end_headers()


if sys.argv[1] == "webhook":
    http.server.HTTPServer(("127.0.0.1", 8080), Webhook).serve_forever()
syslog = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
syslog.bind(("0.0.0.0", 514))
while True:
    print(syslog.recv(2048).decode(), flush=True)
PY

netlab_up 3 3
netlab_psk > /dev/null
(umask 077 && { echo "socket = \"$PWD/hooks.sock\";" && from_guide hooks | sed 's|https://chat.example.com|http://127.0.0.1:8080|'; } > hooks.conf)
netlab_start webhook wan python3 "$PWD/receiver.py" webhook
netlab_start syslog wan python3 "$PWD/receiver.py" syslog
netlab_in wan sysctl -qw net.unix.max_dgram_qlen=10
netlab_start hooks wan "$NETLAB_BIN/quorate-hooks" -c "$PWD/hooks.conf"
require "the guide's hook is accepted" netlab_wait 10 test -S hooks.sock
check "a short socket queue causes a warning" netlab_wait 5 grep -q 'bursts of messages will be lost' hooks.log
eval "original_$(declare -f netlab_ksd_cluster_conf)"
netlab_ksd_cluster_conf() {
    original_netlab_ksd_cluster_conf "$@"
    from_guide log | sed "s|192.0.2.5|10.1.11.1|; s|};|hooks = \"$PWD/hooks.sock\"; &|" >> "ksd$1.conf"
}
require "three key servers form a cluster" netlab_cluster 3
require "a branch has a site name" netlab_ksctl 1 branch add 10.1.15.2 --group G1 --credential psk --site 'Leeds "North"'
for n in 1 2 3; do
    netlab_gm_conf $n 10.1.11.2 10.1.12.2 10.1.21.2
    netlab_start_gm $n
done
require "the sites hear each other" netlab_wait 60 paths_work

site='Branch 10.1.15.2 (Leeds "North") in group G1'
cut_at=$SECONDS
netlab_in wan nft 'add table ip cut; add chain ip cut f { type filter hook forward priority 0; }
    add rule ip cut f iifname gm3 drop; add rule ip cut f oifname gm3 drop'
problem="%QUORATE-3-HEALTH_PROBLEM: $site: failed (unreachable): .*Check the site's power and WAN link"
NETLAB_PATIENCE=1 check "the webhook receives the problem within four minutes" netlab_wait 240 has_received webhook "$problem" 1
echo "# The problem arrived after $((SECONDS - cut_at)) s."
check "so does syslog" netlab_wait 5 has_received syslog "$problem" 1

netlab_in wan nft delete table ip cut
returned_at=$SECONDS
cleared="%QUORATE-5-HEALTH_CLEARED: $site: cleared after [0-9]* \(s\|min\) (unreachable)$"
NETLAB_PATIENCE=1 check "the webhook receives its end" netlab_wait 360 has_received webhook "$cleared" 1
echo "# The end arrived after $((SECONDS - returned_at)) s."
check "so does syslog" netlab_wait 5 has_received syslog "$cleared" 1
check "the event log has both" json_test '[.events[].name | select(startswith("HEALTH_"))] == ["HEALTH_PROBLEM", "HEALTH_CLEARED"]' \
    < <(netlab_api 1 '/v1/events?limit=512')
check "nothing else was logged as a problem" has_received syslog HEALTH_ 2
sed -n 's/^%/# &/p' webhook.log
e2e_end
