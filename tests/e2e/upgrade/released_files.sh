#!/usr/bin/env bash
# This build starts on the files that the servers and agents of a release wrote (tests/vectors/README.md).
# The arguments are its commit and its cluster level, by default those of 0.4.0.
# A server ignores most of these files if it cannot read them, so each check looks for the effect of one.
set -u
. "$(dirname "$0")/../../lib/released_files.sh"
archive=$root/tests/vectors/${1:-99b79a41}-files.tar.gz level=${2:-4}
require "the files are unpacked" tar -xzf "$archive"

set_clock "$(cat expected/time_s)"

prints() { "${@:2}" 2>&1 | grep -Eq "$1"; } # PATTERN COMMAND...
has_recorded_certificate() { api_certificate | cmp - expected/api.crt; }

# ---- Each server alone, so that it learns nothing from a peer ----

start_server 4
check "removed: the server knows that it was removed" \
    netlab_wait 30 prints removed netlab_ksctl 4 show readyz
netlab_stop ksd4

cp -a ks2.data ks2.recorded
sed 's/^10.1.12.2/10.1.12.9/' /run/hosts > moved.hosts
mount --bind moved.hosts /etc/hosts
start_server 2
check "name: the server notices that its name has moved to another host" logs ksd2 'NAME_ELSEWHERE.*ks2.test'
netlab_stop ksd2
umount /etc/hosts
rm -r ks2.data/wal ks2.data/store /dev/shm/quorate-*.mark
mv ksd2.log moved.log
start_server 2
check "peers: a server without a log knows its peers" logs ksd2 'PEER_UNREACHABLE.*ks3.test:8481'
netlab_stop ksd2
rm -r ks2.data /dev/shm/quorate-*.mark
mv ks2.recorded ks2.data

start_server 1
require "server 1 opens its cluster" \
    answers 1 /v1/cluster ".cluster_id | ascii_downcase == \"$(cat expected/cluster_id)\""
check "peer.names: it names the servers that are down" \
    answers 1 /v1/cluster '[.nodes[].name] | sort == ["server1", "server2", "server3"]'
check "events: its event numbers continue" \
    answers 1 /v1/events "[.events[] | select(.name == \"STARTED\")][0].seq > $(cat expected/last_event)"
check "event-traces: it shows the earlier registration" \
    netlab_wait 10 prints 10.1.13.2 netlab_api 1 /v1/event-traces
require "it has tried to reach its peers" logs ksd1 PEER_UNREACHABLE
check "it keeps level $level without a quorum" answers 1 /v1/cluster ".level == $level"
if [ "$level" -lt 7 ]; then
    check "it is not ready, and says that its data needs a majority" readiness_is 1 \
        '(.ready | not) and (.reason | test("from a release before 0.7.0.*start a majority"))'
else
    check "it waits only for a quorum" readiness_is 1 '.reason | startswith("no quorum since startup")'
fi

# ---- The cluster ----

start_server 2
require "cluster.crt, cluster.key, ca.crt: two servers form a quorum" has_quorum 2
require "policy.refused: server 1 is ready, and reports its rejected file" answers 1 /readyz '.reason | startswith("degraded: file rejected")'
for n in 1 2; do check "server $n is at level 7, since server 3 may still need it" answers $n /v1/cluster '.level == 7'; done
check "api.crt, api.key: the API keeps its certificate" netlab_wait 10 has_recorded_certificate
check "unrecorded: the lost registration is reported" logs ksd1 KS_MINORITY_UNRECORDED
check "audit-pending: the denied request reaches the audit log" \
    netlab_wait 30 prints /v1/groups/pending/rekey netlab_api 2 /v1/audit
start_server 3
check "promises: the outdated copy of server 3 is detected" logs ksd3 KS_FORGOT
netlab_stop ksd3

# ---- The agents ----

check "the event traces of an agent are readable" prints 'REG_DONE: 1 keys, 2 entries' \
    "$NETLAB_BIN/gm-agent" -c gm2.conf show monitor event-trace gdoi registration all
netlab_in gm2 ip route add unreachable 10.1.11.2 # This is its only configured server.
echo 'request_timeout_s = 2;' >> gm2.conf
released_handover=$(find . -name gm2.sock.keys) # Releases before 0.6.0 leave none.
start_agent 1
start_agent 2
check "gm1 registers with its enrolled configuration and key" netlab_wait 30 netlab_registered 1
check "gm2 registers with a server from its state file" logs gm2 'GM_REGS_COMPL.*10.1.12.2'
[ -z "$released_handover" ] || check "gm2 recognizes the handover from an earlier boot as outdated" logs gm2 'GM_HANDOVER.*have expired'
check "the sites reach each other" sites_talk
check "no agent complained about its state file" output_lacks GM_STATE_FILE cat gm1.log gm2.log
check "policy.refused: the refused edit was not applied" \
    answers 1 /v1/policy '.groups[0].tek.lifetime_s == 7200'

# ---- A server that was down while the others were upgraded ----

for name in gm1 gm2 ksd1 ksd2; do netlab_stop $name; done
rm -r ks[123].data /dev/shm/quorate-*.mark
require "the data is unpacked again" tar -xzf "$archive" ./ks{1,2,3}.data
rm ks[12].data/promises # Server 3 then counts as lagging, not as rolled back.
third_id=$(cat ks3.data/node.id)
start_server 1
start_server 2
require "two servers are ready again" has_quorum 2
start_server 3
check "the third server becomes ready" has_quorum 3
check "it reaches the current level, and keeps its ID" answers 3 /v1/cluster \
    ".level == $current_level and (.nodes[] | select(.self) | .node_id | ascii_downcase) == \"$third_id\""
check "all three have the same state" netlab_wait 30 netlab_same 1 2 3
e2e_end
