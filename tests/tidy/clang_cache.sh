#!/usr/bin/env bash
# cached_tidy.py skips unchanged files, also in another clone, and no change of an input lets it hide a finding.
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib/check.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export QUORATE_CACHE=$work/cache

new_clone() {
    cd "$(mktemp -d -p "$work" 'a clone.XXXXXX')" || exit
    checks=bugprone-macro-parentheses flag=-DCLEAN reported=(a.c new.h)
    printf '%s\n' '#include "new.h"' '#include "old.h"' '#ifndef CLEAN' '#define A(x) x + 1' '#endif' 'int __reserved;' > a.c
    echo '#define NEW(x) x + 1 // NOLINT' > new.h
    echo '#define OLD(x) x + 1' > old.h
}
yields() { # STATUS TEXT
    jq -n --arg at "$PWD" --arg flag "$flag" '[{directory: $at, file: "\($at)/a.c", arguments: ["clang", $flag, "-c", "\($at)/a.c"]}]' > compile_commands.json
    "$here/cached_tidy.py" "$PWD/compile_commands.json" "{Checks: '-*,$checks', WarningsAsErrors: '*', HeaderFilterRegex: '.*'}" "${reported[@]}" > out
    [ $? = "$1" ] && grep "$2" out
}

new_clone
check "a new file is analysed" yields 0 'analysed 1 of 1'
new_clone
check "the same file in another clone is not" yields 0 'analysed 0 of 1'
for change in 'sed -i s/ifndef/ifdef/ a.c' 'sed -i s/NOLINT/comment/ new.h' 'rm old.h' flag=-DOTHER 'reported+=(old.h)' checks=bugprone-reserved-identifier; do
    new_clone
    eval "$change"
    for run in first second; do check "the $run run after '$change' reports a finding" yields 1 error:; done
done
check_end
