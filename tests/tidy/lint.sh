#!/usr/bin/env bash
# New code passes the linters: clang-format, shellcheck and flake8, on every file that came after the first release. Older files keep the
# form that they have until somebody rewrites them.
set -u
released=0a90337
cd "$(dirname "$0")/../.." || exit
. tests/lib/history.sh
need_commit $released
added() { new_code $released "$@"; }
wrong=0
run() { # NAME COMMAND... < FILES
    local name=$1 files
    shift
    mapfile -t files
    [ ${#files[@]} -gt 0 ] || return 0
    command -v "$1" > /dev/null || { echo "lint: $1 is not installed"; wrong=1; return; }
    "$@" "${files[@]}" || { echo "lint: $name finds fault with the above"; wrong=1; }
}
run clang-format clang-format-22 --dry-run -Werror < <(added '*.c' '*.h')
# Scripts of tests/e2e source their library, which reads what they set.
run shellcheck shellcheck -S warning -e SC1090,SC1091,SC2034,SC2154 < <(added '*.sh' .ci/run deploy/{lab,install-deps,install-libraft,packages,quorate-timer,toolchain,debian/keyring,portable/{build,check-binary,install,sysroot}} tests/run)
run flake8 flake8 --max-line-length 150 < <(added '*.py')
[ "$wrong" = 1 ] || echo "lint: nothing found"
exit $wrong
