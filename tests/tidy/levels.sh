#!/usr/bin/env bash
# Only the code that replays or stores log entries may name a level of storage/replay_levels.def. In the manual, numbered cluster levels
# belong in the design decisions and the changelog, because a new cluster always has the current level.
set -euo pipefail
cd "$(dirname "$0")/../.."

old=$(sed -n 's/^LEVEL(\(.*\), [0-9]*)$/\1/p' storage/replay_levels.def | paste -sd '|')
uses=$(grep -rnwE --include='*.[ch]' --include='*.def' "$old" api base cluster gm-agent proto server storage tools)
if grep -vE '^(storage/|cluster/(access|apply|conversion|keys|state)/|cluster/driver/applier\.c)' <<< "$uses" ||
    grep -E 'codec_(omit|refuse)_below' <<< "$uses"; then
    echo "levels: a server never proposes or serves below SERVICE_LEVEL, so delete these conditions"
    exit 1
fi

# mentions FILE...: prints each numbered level, even if it follows a link or a line break.
# An agent's protocol level is part of the wire format, so it is allowed, as is the table row that defines it.
mentions() {
    perl -0777 -ne '
        s/^\| Version \|.*Protocol level.*//mg;
        s/protocol(\s+)level/$1/gi;
        while (/\blevels?(?:\]\([^)]*\))?\s+\d+/gi) {
            my $line = 1 + (substr($_, 0, $-[0]) =~ tr/\n//);
            print "$ARGV:$line: ", $& =~ tr/\n/ /r, "\n";
        }' "$@"
}

for text in 'Level 3' $'cluster level\n4' '[cluster level](upgrade.md#releases) 5'; do
    [ -n "$(mentions <<< "$text")" ] || { echo "levels: self-test missed: $text"; exit 1; }
done
[ -z "$(mentions <<< 'protocol level 5, 16 levels, "level": 5')" ] || { echo "levels: self-test reported allowed text"; exit 1; }

mapfile -t pages < <(find README.md SECURITY.md docs deploy/config -type f ! -path 'docs/design/decisions/*' \
    \( -name '*.md' -o -name '*.[1-8]' -o -name '*.json' -o -name '*.conf' \))
found=$(mentions "${pages[@]}")
if [ -n "$found" ]; then
    echo "$found"
    echo "levels: move these statements to CHANGELOG.md"
    exit 1
fi
echo "levels: none in ${#pages[@]} pages"
