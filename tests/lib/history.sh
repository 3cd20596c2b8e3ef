# shellcheck shell=bash
# history.sh - for checks that apply only to new code. Source it in the root of the tree.

# need_commit COMMIT: a clone without the commit skips the check, except in CI, where it fails.
need_commit() {
    git cat-file -e "$1^{commit}" 2> /dev/null && return
    echo "commit $1 is missing from this clone; run git fetch --unshallow"
    [ -z "${CI:-}" ] || exit 1
    exit 77 # ctest reports this status as skipped.
}

# added_files COMMIT: prints the files added after that release, under their current names. After the latest release, renames are
# followed commit by commit, because a comparison of two trees mistakes a file that was edited over time and then moved for a new one.
added_files() {
    local latest=f5960a88
    {
        git diff --name-status -M -l0 --diff-filter=A "$1" $latest
        git log --reverse --topo-order --format= --name-status -M -l0 --diff-filter=AR $latest..HEAD
        git diff --name-status -M -l0 --diff-filter=AR HEAD
    } | awk -F '\t' '$1 == "A" { added[$2] = 1 } $1 ~ /^R/ { added[$3] = added[$2] } END { for (name in added) if (added[name]) print name }'
    git ls-files --others --exclude-standard
}

# new_code COMMIT PATTERN...: prints the matching files that were added after the commit, or are listed in tests/tidy/restructured.txt.
new_code() {
    git ls-files --cached --others --exclude-standard -- "${@:2}" |
        grep -Fxf <(added_files "$1"; grep -v '^#' tests/tidy/restructured.txt | xargs git ls-files --) | sort -u
}
