#!/usr/bin/env bash
# tests/lib/released.sh [COMMIT] - builds the programs of a release once and prints their directory. Upgrade tests start from them.
# CONTRIBUTING.md lists the commits; the default is the previous release. Fails in a clone that lacks the commit.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/lib/cache.sh"
. "$root/tests/lib/previous_release.sh"
released=${1:-$PREVIOUS_RELEASE}
commit=$(git -C "$root" rev-parse -q --verify "$released^{commit}") ||
    { echo "released.sh: commit $released is missing from this clone; run git fetch --unshallow" >&2; exit 1; }
# Another recipe, compiler or library version makes a new build.
inputs() {
    cat "$root"/tests/lib/{released.sh,unity_build.py}
    gcc --version
    pkg-config --modversion libconfig libcrypto libuv jansson libnftnl lmdb libmicrohttpd libcurl raft 2>&1 || true
}
place=$QUORATE_CACHE/released/$commit-$(LC_ALL=C inputs | sha256sum | cut -c 1-8)
bin=$place/build/release/bin
umask 022
mkdir -p "$QUORATE_CACHE/released"
exec 9> "$place.lock" # Several tests may ask at the same time.
flock 9
if [ ! -e "$place/complete" ]; then
    rm -rf "$place"
    mkdir -p "$place"
    git -C "$root" archive "$released" -- . ':!tests/fuzz' | tar -x -C "$place"
    cd "$place"
    { cmake --preset release -DCMAKE_C_FLAGS_RELWITHDEBINFO=-O0 &&
        "$root/tests/lib/unity_build.py" build/release ksd ksctl gm-agent; } > log 2>&1 ||
        { tail -n 20 log >&2; exit 1; }
    touch complete
fi
echo "$bin"
