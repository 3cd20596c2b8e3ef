#!/usr/bin/env bash
# Prints a cpio archive with the daemons and files that only guest/two_routers.sh needs. Run from the top of the source tree.
set -euo pipefail
frr=$(tests/lib/frr.sh)
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
mkdir -p "$root"/{usr/bin,suite/frr}
daemons=("$(command -v keepalived)" "$(command -v bird)")
cp "${daemons[@]}" "$root/usr/bin"
cp -a "$frr"/{zebra,ospfd,bgpd,lib*} "$root/suite/frr"
cp tests/lib/two_routers.sh docs/network/dynamic-routing.md "$root/suite"
LD_LIBRARY_PATH=$frr ldd "${daemons[@]}" "$frr"/{zebra,ospfd,bgpd} | awk -v frr="$frr" '$2 == "=>" && index($3, frr) != 1 { print $3 }' |
    sort -u | xargs cp -L --parents -t "$root"
cd "$root"
find . | cpio -o -H newc --quiet
