#!/usr/bin/env bash
# Every policy change passes through one pipeline, and no decision depends on the sentences that describe it.
set -euo pipefail
cd "$(dirname "$0")/../.."

# matches PATTERN DIR...: prints the name of the source file for each line that matches.
matches() {
    grep -rE --include='*.[ch]' -e "$@" | cut -d: -f1 | LC_ALL=C sort
}

expect() { # MESSAGE EXPECTED FOUND
    [ "$2" = "$3" ] || { echo "policy: $1; found: $3"; exit 1; }
}

expect "only the pipeline may call policy_propose" \
    "server/policy/policy_pipeline.c" "$(matches '^ .*\bpolicy_propose\(' cluster api server tools | xargs)"

mapfile -t text_users < <(matches '\bpolicy_(text|draft)' cluster api server tools | uniq)
expect "only presentation code may read the lines of a policy_text; use struct policy_diff" \
    "api/view/view_doc.c cluster/policy/policy_text.c" "$(matches '(->|\.)lines\b' "${text_users[@]}" | uniq | xargs)"
echo "policy: one pipeline, and no decisions by text"
