#!/usr/bin/env bash
# tests/lib/released.sh [COMMIT] - builds the programs of a release once and prints their directory. Upgrade tests start from them.
# COMMIT is 0a90337 (cluster level 1, the default), c34edbad (level 2), f5960a88 (level 3) or 99b79a41 (0.4.0). Fails in a clone that lacks the commit.
set -euo pipefail
released=${1:-0a90337}
root=$(cd "$(dirname "$0")/../.." && pwd)
place=$root/build/released/$released
bin=$place/build/release/bin
mkdir -p "$root/build/released"
exec 9> "$place.lock" # Several tests may ask at the same time.
flock 9
if [ ! -x "$bin/gm-agent" ] || [ ! -x "$bin/ksd" ] || [ ! -x "$bin/ksctl" ]; then
    git -C "$root" cat-file -e "$released^{commit}" 2>/dev/null ||
        { echo "released.sh: commit $released is missing from this clone; run git fetch --unshallow" >&2; exit 1; }
    rm -rf "$place"
    mkdir -p "$place"
    git -C "$root" archive "$released" -- . ':!tests/fuzz' | tar -x -C "$place"
    cd "$place"
    { cmake --preset release -DCMAKE_C_FLAGS_RELWITHDEBINFO=-O0 &&
        "$root/tests/lib/unity_build.py" build/release ksd ksctl gm-agent; } > log 2>&1 ||
        { tail -n 20 log >&2; exit 1; }
fi
echo "$bin"
