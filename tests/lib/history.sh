# shellcheck shell=bash
# history.sh - for checks that apply only to files added after a release. Source it in the root of the tree.

# need_commit COMMIT: a clone without the commit skips the check, except in CI, where it fails.
need_commit() {
    git cat-file -e "$1^{commit}" 2> /dev/null && return
    echo "commit $1 is missing from this clone; run git fetch --unshallow"
    [ -z "${CI:-}" ] || exit 1
    exit 77 # ctest reports this status as skipped.
}

# added_since COMMIT PATTERN...: prints the new files. A renamed file is not new.
added_since() {
    { git diff -M -l0 --name-only --diff-filter=A "$1" -- "${@:2}"; git ls-files --others --exclude-standard -- "${@:2}"; } | sort -u
}
