#!/usr/bin/env bash
# The portable .deb with the xfrm backend, under systemd in a virtual machine: its units, upgrades, an enrolment and a reboot.
# It accepts the arguments of tests/e2e/packaging/services.sh.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/lib/check.sh"
. "$root/tests/lib/debian_base.sh"
. "$root/tests/lib/release.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
finish() { check_end; }

require "the portable agent builds" portable_build "$work"
QUORATE_AGENT_DEB=$(echo "$work"/*.deb) "$root/tests/e2e/packaging/services.sh" "$@"
