# check.sh - what a script checks, told line by line and counted. Sourced; the script has a function finish, which cleans up, shows
# what it knows of a failure and ends with check_end.
passed=0
failed=0

check() { # check TEXT COMMAND...
    local text=$1
    shift
    if "$@"; then passed=$((passed + 1)); echo "ok - $text [$SECONDS s]"
    else failed=$((failed + 1)); echo "NOT OK - $text [$SECONDS s]"; quote_check; fi
}
# Prints the source of the check that failed. tests/run reads it, because it must not repeat a check for cleartext.
quote_check() {
    local frame=1
    [ "${FUNCNAME[2]:-}" != require ] || frame=2
    awk -v line="${BASH_LINENO[frame]}" 'NR >= line { print "# failed: " $0; if (!/\\$/) exit }' "${BASH_SOURCE[frame + 1]:-/dev/null}" 2> /dev/null || true
}
# require TEXT COMMAND...: as check, but after a failure, of this one or one before, the script ends.
require() { check "$@"; [ "$failed" = 0 ] || finish; }
# same_value A B, different_value A B: compare two answers. Both fail if either is empty, as it is when a program did not answer.
same_value() { [ -n "$1" ] && [ "$1" = "$2" ]; }
different_value() { [ -n "$1" ] && [ -n "$2" ] && [ "$1" != "$2" ]; }
# output_lacks REGEX COMMAND...: the command prints something, and no line of it matches the Perl-style expression.
output_lacks() { local output; output=$("${@:2}"); [ -n "$output" ] && ! grep -P -- "$1" <<< "$output"; }
# each_answered FILE LEAST: of a ping that was told to end, each number up to the last answered, once, LEAST of them or more; those behind it
# were on their way when ping was told to end. Ping itself counts them as lost.
each_answered() {
    awk -F'[= ]' -v least="$2" '/bytes from/ { for (i = 1; i < NF; i++) if ($i == "icmp_seq") seen[n = $(i + 1)]++; last = n > last ? n : last }
        END { for (i = 1; i <= last; i++) if (seen[i] != 1) { print "number " i ": " seen[i] + 0 " answers"; bad = 1 }
              print last " numbers"; exit bad || last < least }' "$1"
}
# has_new_timers COMMAND...: the command prints groups as JSON, and the first one has the timers of a new installation.
has_new_timers() { "$@" | json_test 'first(.. | .config? | objects) | [.tek.reserve_s, .tek.lifetime_s, .kek.lifetime_s] == [43200, 86400, 172800]' > /dev/null; }
# The last line, which tests/run reads, and the end of the script.
check_end() {
    echo "$passed passed, $failed failed"
    [ "$failed" = 0 ]
    exit
}
# skip WHY: ends a script that cannot run here.
skip() { echo "SKIPPED: $1"; echo "0 passed, 0 failed"; exit 0; }
