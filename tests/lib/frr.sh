#!/usr/bin/env bash
# Prints a directory that holds Debian's FRR and its libyang. Installing the package would add a user and enable a service, so it is unpacked instead.
set -euo pipefail
place=$(cd "$(dirname "$0")/../.." && pwd)/build/frr
mkdir -p "$place"
cd "$place"
exec 9> lock
flock 9
if [ ! -e ready ]; then
    rm -rf root ./*.deb
    mapfile -t libraries < <(apt-cache depends frr | awk '$1 == "Depends:" && $2 ~ /^lib(yang|json-c)/ { print $2 }')
    apt-get download -qq frr "${libraries[@]}" > log 2>&1 || { cat log >&2; exit 1; }
    for package in ./*.deb; do dpkg-deb -x "$package" root; done
    cp -a root/usr/lib/frr/{zebra,ospfd,bgpd} root/usr/lib/*/{,frr/}lib*.so.* .
    rm -r root ./*.deb
    touch ready
fi
echo "$place"
