#!/usr/bin/env bash
# search.sh SECONDS TARGET - runs one fuzz target that build.sh has built. It only reads the tracked corpus.
# New inputs are saved in build/fuzz-corpus/TARGET, and a finding in build/fuzz-findings/TARGET.
set -eu
cd "$(dirname "$0")/../.."
seconds=$1 target=$2
mkdir -p build/fuzz-{corpus,findings}/"$target"
exec "build/fuzz/tests/fuzz_$target" -max_total_time="$seconds" -timeout=60 -rss_limit_mb=2048 -print_final_stats=1 \
    -artifact_prefix="build/fuzz-findings/$target/" "build/fuzz-corpus/$target" "tests/fuzz/corpus/$target"
