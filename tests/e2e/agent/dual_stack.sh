#!/usr/bin/env bash
# A dual-stack site keeps the address family that the ACL omits after a boot, or reports that it has lost it.
set -u
E2E=qds NETLAB_QUICK=1
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
# shellcheck source=tests/lib/live_wan.sh
. "$root/tests/lib/live_wan.sh"
at() { netlab_in "$1" ip -batch - <<< "${2//; /$'\n'}"; }
reaches() { netlab_in h1 ping -q -c 1 -W 1 "$1" > /dev/null; }
is_off() { [ "$(netlab_in gm1 sysctl -n "$1")" = 0 ]; }
is_healthy() { prints 'State: +healthy' agent 1 status; }
has_no_finding() { prints . agent 1 -t && output_omits forward_dual_stack && is_healthy; }
boot_with() { # SETTING
    netlab_stop gm1
    agent 1 open > /dev/null
    forget_keys gm1
    edit_agents "s/ forward_dual_stack = [a-z]*;//; s/^datapath = {/&${1:+ forward_dual_stack = $1;}/" 1
    netlab_in gm1 sysctl -qw net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0
    require "the router boots with forward_dual_stack ${1:-unset}" start_agent 1
}
reports_loss_of() { # FAMILY
    netlab_wait 10 prints "degraded.*IPv$1 is not forwarded.*forward_dual_stack = true" agent 1 status &&
        prints "IPv$1 is not forwarded.*forward_dual_stack = true" agent 1 -t &&
        netlab_wait 10 prints "10.1.13.2.*IPv$1 is not forwarded" ctl status
}

netlab_up 1 1
for name in wan gm1 h1; do netlab_in $name sysctl -qw net.ipv6.conf.all.disable_ipv6=0; done
at wan 'address add 2001:db8:1::1/64 dev gm1 nodad; route add fd00:1::/64 via 2001:db8:1::2'
at gm1 'address add 2001:db8:1::2/64 dev wan0 nodad; address add fd00:1::1/64 dev lan0 nodad; route add ::/0 via 2001:db8:1::1'
at h1 'address add fd00:1::10/64 dev eth0 nodad; route add ::/0 via fd00:1::1'
netlab_in gm1 sysctl -qw net.ipv6.conf.all.forwarding=1
netlab_psk > /dev/null
require "the key server starts" netlab_cluster 1
require "the router enrols" enrol 1 user
check "enrolment notices that it forwards both families" grep -q 'forward_dual_stack = true;' "$NETLAB_DIR/gm1.conf"
edit_agents 's/ forward_dual_stack = true;//' 1
require "the agent starts without that setting" start_agent 1
check "-t warns before the boot" prints 'IPv6 forwarding ends at the next boot' agent 1 -t
check "status does not, because another program may enable forwarding" is_healthy

boot_with ''
check "the loss of IPv6 is reported" reports_loss_of 6
boot_with true
check "the remedy restores IPv6" netlab_wait 10 reaches 2001:db8:1::1
check "and ends the finding" has_no_finding
boot_with false
check "a site can decline to forward IPv6" has_no_finding
check "and then does not" is_off net.ipv6.conf.all.forwarding
at gm1 'route del ::/0'
boot_with ''
check "IPv6 addresses without a route raise nothing" has_no_finding

at gm1 'route add ::/0 via 2001:db8:1::1'
ctl policy export | sed 's|192.168.0.0/16|fd00::/16|g' > "$NETLAB_DIR/groups.conf"
require "the ACL protects only IPv6" ctl policy apply "$NETLAB_DIR/groups.conf" --yes
require "the agent receives it" netlab_wait 20 prints 'fd00::' agent 1 show crypto gdoi gm acl
boot_with ''
check "the loss of IPv4 is reported" reports_loss_of 4
boot_with true
check "the remedy restores IPv4" netlab_wait 10 reaches 10.1.13.1
e2e_end
