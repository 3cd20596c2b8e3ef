#!/usr/bin/env bash
# Four routers report their sites. The WAN then drops one path, which Chromium must draw, check and accept. SHOTS=DIR keeps the screenshots.
set -u
E2E=qnw
NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/npm.sh"
export SHOTS=${SHOTS:-$NETLAB_DIR} NODE_PATH=$npm_home/node_modules
cd "$NETLAB_DIR" || exit 1
umask 077

sites=(Leeds York Lyon Nice) countries=(England England France France) hosts=('<b>gw1</b>' gw2 gw3 gw4)
start_router() {
    local i=$(($1 - 1))
    netlab_ksctl 1 branch add "10.1.$((12 + $1)).2" --group G1 --credential psk --site "${sites[i]}" --label "country=${countries[i]}" > /dev/null || return
    netlab_gm_conf "$1" 10.1.11.2
    echo 'report_interval_s = 5;' >> "gm$1.conf"
    netlab_start "gm$1" "gm$1" unshare --uts python3 -c 'import os, socket, sys; socket.sethostname(sys.argv[1]); os.execv(sys.argv[2], sys.argv[2:])' \
        "${hosts[i]}" "$NETLAB_BIN/gm-agent" -c "$PWD/gm$1.conf"
}
all_paths_work() { netlab_api 1 /v1/paths | tee paths.json | json_test '.counts.works == 8 and .total == 8'; }

require "a browser can be driven" npm_tools
netlab_up 4 1
netlab_psk > /dev/null
netlab_in gm1 ip address add 10.20.13.1/24 dev lan0 # The ACL omits this LAN.
require "the key server is ready" netlab_cluster 1
for n in 1 2 3 4; do require "router $n starts" start_router $n; done
require "all paths work" netlab_wait 30 all_paths_work
read -r network site < <(jq -r '[.paths[] | select(.from.site == "Leeds").to] | max_by(.network) | "\(.network) \(.site)"' paths.json)
require "the WAN drops traffic from Leeds to $site" netlab_in wan ip rule add from 192.168.13.0/24 to "$network" blackhole
check "Chromium shows it" netlab_in ks1 env HOME="$PWD" node "$root/tests/e2e/ui/network.mjs" "$site"
e2e_end
