#!/usr/bin/env bash
# docs.sh [ROOT] - checks that the generated pages in docs/ are up to date, and that the manual is within its size limit.
# It first tests the generators on a small source tree.
set -euo pipefail
export LC_ALL=C
here=$(cd "$(dirname "$0")" && pwd)
root=${1:-$(cd "$here/../.." && pwd)}
readonly WORDS_MAX=80000
pages='reference/log-messages.md reference/api.md reference/drop-counters.md monitor/causes.md openapi.json man/ksd.conf.5 reference/settings.md reference/commands.md reference/man'

# differ DOCS MADE: names each page that is not as made; true if there is one.
differ() {
    local page found=1
    for page in $pages; do
        if ! diff -ru "$1/$page" "$2/$page" >"$2/diff" 2>&1; then
            echo "docs/$page is not what docs/generate.sh makes of the source; run it and commit the result:"
            head -n 20 "$2/diff"
            found=0
        fi
    done
    return $found
}

expect() {
    grep -qF -- "$2" "$1" || { echo "self-test: $(basename "$1") lacks: $2"; exit 1; }
}

# rejects FILE LINE ERROR: generation fails with ERROR while FILE ends with LINE.
rejects() {
    echo "$2" >>"$scratch/tree/$1"
    if "$root/docs/generate.sh" "$scratch/two" "$scratch/tree" 2>"$scratch/out"; then
        echo "self-test: accepted in $1: $2"
        exit 1
    fi
    expect "$scratch/out" "$3"
    sed -i '$d' "$scratch/tree/$1"
}

self_test() {
    local tree=$scratch/tree datapath=$scratch/tree/gm-agent/datapath section
    mkdir -p "$tree/api/http" "$tree/base" "$tree/proto/wire" "$tree/tests/unit" "$scratch/one" "$scratch/two"
    cat >"$tree/base/event.def" <<'DEF'
/* The head: EVENT(X, Y, 1, "no row") */
/* first things */
EVENT(ONE, GDOI, 5, "Text with %s", "It happened \"once\".", "None.")
EVENT(NOTE, GDOI, 6, "Text", "It was noted.", "None if expected.")
EVENT(TWO, QUORATE, 3, "Text", "In two "
      "parts.",
      "Fix it.")
DEF
    cat >"$tree/proto/wire/x.c" <<'C'
/* Lists (RFC 6407 5.2, 5.3 and 5.4.1), RFC 2409 appendix B; RFC 4303 32 bits (RFC 8263
 * 4.2). Not a section: RFC 2408 500 */
static const char text[] = "RFC 1111 1.1";
C
    echo '// RFC 6407 5.2' >"$tree/tests/unit/x_test.c"
    cat >"$tree/api/routes.def" <<'DEF'
/* ROUTE(x, GET, "/no row", "x", "x", NONE) */
ROUTE(thing, GET, "/v1/things/{t}", "show thing", "One thing, "
      "or | none: details", VIEWER, 0)
DEF
    echo 'PROBLEM(LOST, 404, "lost", "It is gone")' >"$tree/api/http/problem.def"
    mkdir -p "$tree/docs/man" "$tree/api/health" "$tree/api/view" "$tree/gm-agent/member"
    echo 'WARNING(OLD, "old", "It uses a | b.")' >"$tree/api/view/warning.def"
    cat >"$tree/api/health/cause.def" <<'DEF'
/* CAUSE(X, "no row", SERVER, FAILED, NONE, "x", "x") */
CAUSE(SLOW, "slow", PATH, DEGRADED, NONE, "Slow path", "Set a | b to \"*\"; see docs/plan/limits.md.")
DEF
    cat >"$tree/gm-agent/member/agent_condition.def" <<'DEF'
AGENT_CONDITION(KEY, "key", HEALTHY, NONE, PHASE1, ODD,
                "if it is "
                "rejected, {credential}")
DEF
    mkdir -p "$datapath"/{packet,guard} "$tree/gm-agent/show"
    printf '%s\n' 'enum datapath_counter_id {' '    DP_SENT, /* no row */' '    /* "lost (rcv)": On two' '     * lines. */' '    DP_LOST,' \
        > "$datapath/packet/counters.h"
    echo '[DP_SENT] = "sent", [DP_LOST] = "lost", [DP_NEW] = "new"' > "$datapath/packet/counters.c"
    echo '"#pkts lost (rcv) %u"' > "$tree/gm-agent/show/x.c"
    printf '%s\n' 'enum guard_drop {' '    /* It is closed. */' '    CLOSED,' '};' > "$datapath/datapath.h"
    echo '[CLOSED] = "drop_closed"' > "$datapath/guard/guard_table.c"
    printf '%s\n' '.Dt TOOL 1' '.Sh NAME' '.Nm tool' '.Nd do things' '.Sh COMMANDS' '.Bl -tag -width Ds' \
        '.It Cm add Ar file Oo Fl -role Ns = Ns Ar role Oc Op Fl y' 'Adds *.crl; see' '.Xr tool 1 .' '.El' > "$tree/docs/man/tool.1"
    "$root/docs/generate.sh" "$scratch/one" "$tree"
    expect "$scratch/one/reference/man/tool.md" '### `add FILE [--role=ROLE] [-y]`'
    expect "$scratch/one/reference/man/tool.md" 'Adds \*.crl; see'
    expect "$scratch/one/reference/man/tool.md" '[tool(1)](tool.md).'
    expect "$scratch/one/reference/commands.md" '[`add`](man/tool.md#add-file---rolerole--y)'
    expect "$scratch/one/reference/api.md" '| `GET /v1/things/{t}` | One thing, or \| none | viewer |'
    expect "$scratch/one/reference/api.md" '- 404: `lost`'
    expect "$scratch/one/reference/log-messages.md" '## First things'
    expect "$scratch/one/reference/log-messages.md" '- `%GDOI-5-ONE`: It happened "once".'
    expect "$scratch/one/reference/log-messages.md" '- `%GDOI-6-NOTE`: It was noted. No action is needed if expected.'
    expect "$scratch/one/reference/log-messages.md" '- **`%QUORATE-3-TWO`**: In two parts.'
    expect "$scratch/one/reference/log-messages.md" '  *Action:* Fix it.'
    expect "$scratch/one/monitor/causes.md" '### Paths'
    expect "$scratch/one/monitor/causes.md" '| `slow` (degraded) | **Slow path.** Set a \| b to "\*"; see [plan/limits.md](../plan/limits.md). |'
    expect "$scratch/one/monitor/causes.md" '| `old` | It uses a \| b. |'
    expect "$scratch/one/monitor/causes.md" '### Notes'
    expect "$scratch/one/monitor/causes.md" '| `key` | If it is rejected, correct the key or certificate'
    expect "$scratch/one/reference/drop-counters.md" '| `lost (rcv)` | `lost` | On two lines. |'
    expect "$scratch/one/reference/drop-counters.md" '| `drop_closed` | It is closed. |'
    "$root/docs/rfc_map.py" "$tree" >"$scratch/rfc-map"
    expect "$scratch/rfc-map" '| 5.2 | proto/wire/x.c | tests/unit/x_test.c |'
    for section in 5.3 5.4.1 'Appendix B' 4.2; do expect "$scratch/rfc-map" "| $section | proto/wire/x.c |  |"; done
    if grep -qE '1111|\| 32 \||\| 500 \||no row' "$scratch/one"/*/*.md "$scratch/rfc-map"; then
        echo "self-test: text that is no event and no section became one"
        exit 1
    fi
    "$root/docs/generate.sh" "$scratch/two" "$tree"
    if differ "$scratch/one" "$scratch/two"; then
        echo "self-test: one source gives two results"
        exit 1
    fi
    sed -i 's/It happened/It changed/' "$tree/base/event.def"
    "$root/docs/generate.sh" "$scratch/two" "$tree"
    if ! differ "$scratch/one" "$scratch/two" >"$scratch/out"; then
        echo "self-test: a changed event is not noticed"
        exit 1
    fi
    rejects gm-agent/datapath/packet/counters.h '    DP_NEW,' 'no comment or no name for DP_NEW'
    rejects docs/man/tool.1 '.Lk https://example.net' 'does not support the macro Lk'
    rejects base/event.def 'EVENT(BROKEN, GDOI, 5, "no more"' 'not understood'
    rejects api/health/cause.def 'CAUSE(BROKEN, "broken")' 'not understood'
    rejects api/health/cause.def 'CAUSE(X, "x", REGION, FAILED, NONE, "X", "X.")' 'no heading for REGION'
    rejects gm-agent/member/agent_condition.def 'AGENT_CONDITION(X, "x", FAILED, NONE, ESP, ODD, "{new}")' 'add the placeholder'
    echo '    /* "renamed": No command prints this label. */' >> "$datapath/packet/counters.h"
    rejects gm-agent/datapath/packet/counters.h '    DP_NEW,' 'does not begin with a label'
}

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
self_test
mkdir "$scratch/made"
"$root/docs/generate.sh" "$scratch/made" "$root"
if differ "$root/docs" "$scratch/made"; then
    exit 1
fi
# Markup, such as the bars of a table, has no letter or digit and is not a word.
words=$(find "$root/docs" -name '*.md' -exec cat {} + | tr -s ' \n' '\n' | grep -c '[[:alnum:]]')
[ "$words" -lt $WORDS_MAX ] || { echo "the manual has $words words; keep it under $WORDS_MAX"; exit 1; }
echo "docs: up to date, $words words"
