#!/usr/bin/env bash
# Ten rounds of tests/torture/chaos.sh with a fixed seed (QUORATE_LONG=1: 100, with a fresh seed): nothing that was acknowledged is lost.
set -eu
if [ "${QUORATE_LONG:-}" = 1 ]; then set -- 100; else set -- 10 1; fi
exec "$(dirname "$(readlink -f "$0")")/../../torture/chaos.sh" "$@"
