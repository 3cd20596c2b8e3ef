#!/usr/bin/env bash
# clang.sh - the product's sources as clang reads them, with its warnings as errors. Reads, and builds nothing: half a minute at most.
# QUORATE_BUILD: a configured build folder; build/dev.
set -u
cd "$(dirname "$0")/../.." || exit
commands=${QUORATE_BUILD:-build/dev}/compile_commands.json
[ -s "$commands" ] || { echo "clang: skipped, $commands is not there"; exit 77; }
for tool in clang-tidy-22 jq; do command -v $tool > /dev/null || { echo "clang: $tool is missing (deploy/install-deps)"; exit 1; }; done
. tests/lib/cache.sh
. tests/lib/history.sh
# clang_tidy.sh reports the same warnings for the files that it analyses.
analysed=$(! git cat-file -e c34edbad 2> /dev/null || new_code c34edbad '*.c')
database=$(mktemp -d)
trap 'rm -rf "$database"' EXIT
jq --arg root "$PWD/" --arg analysed "$analysed" '($analysed | split("\n") | INDEX($root + .)) as $skip
        | unique_by(.file) | map(select($skip[.file] == null) | select((.file | startswith($root)) and (.file | contains("/tests/") or contains("/build/") | not))
        | {directory, file, arguments: (["clang", "-std=gnu23", "-Wall", "-Wextra", "-Wshadow", "-Werror", "-c", .file]
            + [.command | scan("(?:-I|-D|-isystem )[^ ]+") | gsub("\\\\"; "") | gsub("^-isystem "; "-isystem")])})' \
    "$commands" > "$database/compile_commands.json" || exit
# clang-tidy requires one check besides the compiler's diagnostics; this one applies only to Objective-C.
config='{Checks: "-*,clang-diagnostic-*,objc-super-self", HeaderFilterRegex: ".*"}'
output=$(tests/tidy/cached_tidy.py "$database/compile_commands.json" "$config" 2>&1) ||
    { echo "$output" | head -n 60; echo "clang: finds fault with the above"; exit 1; }
echo "clang: nothing found"
