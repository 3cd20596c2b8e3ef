#!/usr/bin/env bash
# Unpacks Debian 13's jq into build/trixie-jq/bin. It starts ten times as fast as jq 1.6, which takes a sixth of the CPU time of the
# end-to-end tests. Does nothing if the installed jq is newer, or if the packages cannot be fetched.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/lib/debian_base.sh"
place=$root/build/trixie-jq
[ "$(jq --version)" = jq-1.6 ] || exit 0

if [ ! -x "$place/bin/jq" ]; then
    rm -rf "$place"
    debian_unpack "$place/apt" trixie "$(dpkg --print-architecture)" "$place/root" jq >&2 || exit 0
    libraries=$place/root/usr/lib/$(gcc -print-multiarch)
    rm -rf "$place/apt"
    mkdir "$place/bin"
    printf '#!/bin/sh\nexec "%s" --library-path "%s" "%s" "$@"\n' "$libraries"/ld-linux*.so.? "$libraries" "$place/root/usr/bin/jq" > "$place/bin/jq"
    chmod +x "$place/bin/jq"
fi
