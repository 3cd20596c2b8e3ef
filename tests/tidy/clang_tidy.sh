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

# analyse IS_TEST CONFIGURATION: the sources in tests/, or the others.
analyse() {
    mkdir "$database/$1"
    jq --arg tests "$PWD/tests/" "map(select(.file | startswith(\$tests) == $1))" "$database/compile_commands.json" > "$database/$1/compile_commands.json" &&
        tests/tidy/cached_tidy.py "$database/$1/compile_commands.json" "$2" "${reported[@]}"
}
reported=("${added[@]}" "$@") status=0
analyse false "$(< .clang-tidy)" || status=1
# The analyzer does not know that a failed assertion ends a test, and would report every later use of a checked descriptor or stream.
analyse true "$(sed '/^  clang-analyzer-\*,$/a \  -clang-analyzer-unix.Stream, -clang-analyzer-unix.StdCLibraryFunctions,' .clang-tidy)" || status=1
exit $status
