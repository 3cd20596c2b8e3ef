#!/usr/bin/env bash
# clang.sh - the product's sources as clang reads them, with its warnings as errors. Reads, and builds nothing: half a minute at most.
# QUORATE_BUILD: a configured build folder; build/dev.
set -u
cd "$(dirname "$0")/../.." || exit
commands=${QUORATE_BUILD:-build/dev}/compile_commands.json
[ -s "$commands" ] || { echo "clang: skipped, $commands is not there"; exit 77; }
for tool in clang jq; do command -v $tool > /dev/null || { echo "clang: $tool is missing (deploy/install-deps)"; exit 1; }; done
. tests/lib/history.sh
# clang_tidy.sh reports the same warnings for the files that it analyses.
analysed=$(! git cat-file -e c34edbad 2> /dev/null || new_code c34edbad '*.c')
check() {
    clang -std=gnu11 -fsyntax-only -Wall -Wextra -Wshadow -Werror "$@"
}
export -f check
found=$(jq -r --arg root "$PWD/" --arg analysed "$analysed" '($analysed | split("\n") | INDEX($root + .)) as $skip
        | unique_by(.file)[] | select($skip[.file] == null) | select((.file | startswith($root)) and (.file | contains("/tests/") or contains("/build/") | not))
        | "check " + (.file | @sh) + " " + ([.command | scan("(?:-I|-D|-isystem )[^ ]+") | gsub("\\\\"; "") | gsub("^-isystem "; "-isystem") | @sh] | join(" "))' \
    "$commands" | sort -u | xargs -d '\n' -P 2 -I{} bash -c '{}' 2>&1 | grep -E 'error:' | head -n 20)
[ -z "$found" ] || { echo "$found"; echo "clang: finds fault with the above"; exit 1; }
echo "clang: nothing found"
