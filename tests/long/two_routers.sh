#!/usr/bin/env bash
# The site of tests/lib/two_routers.sh with one backend throughout: user in network namespaces, then xfrm in a virtual machine.
# The default suite runs a mixed site. "tests/long/two_routers.sh user" omits the virtual machine.
set -u
[ -n "${TWO_ROUTERS_UNSHARED:-}" ] || TWO_ROUTERS_UNSHARED=1 exec unshare --mount --propagation slave "$0" "$@"
E2E=qtr
. "$(dirname "$0")/../lib/e2e.sh"
FRR=$("$root/tests/lib/frr.sh") || exit 1
MANUAL=$root/docs/network/dynamic-routing.md
. "$root/tests/lib/two_routers.sh"

# FRR requires its group and writes to /var/tmp/frr. Both mounts stay in this namespace.
{ grep -v '^frrvty:' /etc/group; echo 'frrvty:x:0:'; } > "$NETLAB_DIR/group"
mount --bind "$NETLAB_DIR/group" /etc/group && mount --mkdir -t tmpfs tmpfs /var/tmp/frr || exit 1
two_routers_run user user user
netlab_down
[ "${1:-}" = user ] || check "the site works with xfrm" env TWO_ROUTERS_BACKENDS='xfrm xfrm xfrm' "$root/tests/vm/run.sh" two_routers.sh
e2e_end
