#!/usr/bin/env bash
# docs/network/vxlan.md with the user backend. tests/vm/guest/vxlan.sh repeats it with xfrm.
set -u
E2E=qvx
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/vxlan.sh"
vxlan_test "$root/docs/network/vxlan.md" user
e2e_end
