# shellcheck shell=bash
# vxlan.sh - docs/network/vxlan.md with the xfrm backend.
. /suite/sites.sh
. /suite/vxlan.sh
ln -s /usr/bin/bash /bin/bash
vxlan_test /suite/vxlan.md xfrm
suite_end
