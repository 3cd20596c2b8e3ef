#!/usr/bin/env bash
# clang_tidy.sh [FILE...] - runs clang-tidy on the C files added after c34edbad, tests included, or on the given files.
# Findings in older headers are not reported. QUORATE_BUILD names a configured build directory (default build/dev).
set -uo pipefail
cd "$(dirname "$0")/../.." || exit
. tests/lib/cache.sh
. tests/lib/history.sh
need_commit c34edbad
# The recorder compiles only against released trees.
mapfile -t added < <(new_code c34edbad '*.c' '*.h' ':!tests/vectors/recorder/*.c')
[ $# -gt 0 ] || set -- "${added[@]}"

# Some sources are compiled twice, and clang-tidy would analyse each compilation. It also rejects gcc's tuning options.
database=$(mktemp -d)
trap 'rm -rf "$database"' EXIT
printf '%s\n' "$@" | jq -R --arg root "$PWD/" 'select(endswith(".c")) | $root + ltrimstr($root)' |
    jq -s --slurpfile commands "${QUORATE_BUILD:-build/dev}/compile_commands.json" '
    ($commands[0] | unique_by(.file) | INDEX(.file)) as $by_file | unique | map($by_file[.] // error("no CMake target compiles \(.)")
    | .command |= gsub(" (--param=|-fno-(forward-prop|dse|if-conv|shrink-wrap|cprop|move-loop|compare-elim))[^ ]*"; ""))' \
    > "$database/compile_commands.json" || exit

tests/tidy/cached_tidy.py "$database/compile_commands.json" "$(< .clang-tidy)" "${added[@]}" "$@"
