# shellcheck shell=bash
# A site with two routers, FRR and keepalived (tests/lib/two_routers.sh). TWO_ROUTERS_BACKENDS selects the backends of the master, the backup and the remote site.
. /suite/sites.sh
FRR=/suite/frr MANUAL=/suite/dynamic-routing.md
. /suite/two_routers.sh

finish() { suite_end; exit; }
echo 'frrvty:x:0:' >> /etc/group
mkdir -p /var/tmp
# shellcheck disable=SC2086
two_routers_run ${TWO_ROUTERS_BACKENDS:-user xfrm user}
finish
