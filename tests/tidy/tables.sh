#!/usr/bin/env bash
# tables.sh - an entry in storage/tables.def compiles only with a loading rule and a hashing rule. Each case adds
# one entry to a copy of the list, and checks the syntax of the file that applies the rule.
set -euo pipefail
cd "$(dirname "$0")/../.."
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
mkdir "$scratch/storage"
number=$(grep -cE '^(GROUP_)?TABLE\(' storage/tables.def)

# expect compiles|fails FILE MACRO RULES
expect() {
    local entry="$3(PLANTED, \"planted\", $number, 4, $4)" outcome=compiles
    sed "/^#undef TABLE\$/i $entry" storage/tables.def > "$scratch/storage/tables.def"
    "${CC:-cc}" -fsyntax-only -Wall -Wextra -Werror -D_GNU_SOURCE -I"$scratch" -I. "$2" 2> "$scratch/errors" || outcome=fails
    [ "$outcome" != "$1" ] || return 0
    echo "tables: $2 unexpectedly $outcome with $entry"
    cat "$scratch/errors"
    exit 1
}

hash=cluster/state/ks_state_hash.c load=cluster/apply/ks_load.c
for macro in TABLE GROUP_TABLE; do
    expect compiles $hash $macro 'LOADED_WITH(META), NOT_HASHED("it differs between servers")'
    expect fails $hash $macro 'LOADED_WITH(META), '
    expect compiles $load $macro 'LOADED_WITH(META), HASHED_WITH(META)'
    expect fails $load $macro ', HASHED_WITH(META)'
done
expect fails $hash TABLE 'LOADED_WITH(META)'
expect fails $hash TABLE 'LOADED_WITH(META), NULL'
expect fails $hash TABLE 'LOADED_WITH(META), NOT_HASHED("")'
number=0 expect fails storage/store.c TABLE 'LOADED_WITH(META), HASHED_WITH(META)' # a number that is taken
echo "tables: every table needs a loading rule and a hashing rule"
