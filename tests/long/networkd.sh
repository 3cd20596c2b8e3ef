#!/usr/bin/env bash
# The xfrm backend on a router whose network is managed by systemd-networkd. tests/vm/services/networkd.sh has the scenarios.
exec "$(dirname "$0")/../e2e/packaging/services.sh" networkd.sh
