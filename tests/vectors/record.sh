#!/usr/bin/env bash
# tests/vectors/record.sh COMMIT - records the stored data of a release as tests/vectors/COMMIT.tar.gz. See README.md.
set -euo pipefail
commit=${1:?usage: record.sh COMMIT}
here=$(cd "$(dirname "$0")" && pwd)
build=$(dirname "$("$here/../lib/released.sh" "$commit")")
source=$build/../..
level=$(grep -rhoP '\bCLUSTER_LEVEL = \K[0-9]+' "$source/cluster" "$source/storage")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

read -ra libraries < <(pkg-config --libs raft lmdb libuv libssl libcrypto libconfig libcap-ng libseccomp libmnl libnftnl jansson)
gcc -o "$work/recorder" -Werror=implicit-function-declaration -D_GNU_SOURCE -DQUORATE_VERSION_OCTETS=0 -DRELEASE_LEVEL="$level" -I"$source" \
    "$here"/recorder/*.c -no-pie -Wl,--start-group "$build"/libquorate_*.a -Wl,--end-group "${libraries[@]}"
mkdir "$work/out"
cd "$work/out"
../recorder
rm -- */store/lock.mdb
for segment in */wal/wal-*; do fallocate --dig-holes "$segment"; done
tar --sparse --sort=name --owner=0 --group=0 --numeric-owner -c -- * | gzip -9n > "$here/$commit.tar.gz"
echo "recorded $(wc -l < data.checkpoints) checkpoints at levels up to $level in tests/vectors/$commit.tar.gz"
