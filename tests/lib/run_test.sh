#!/usr/bin/env bash
# run_test.sh DIRECTORY CATEGORY NAME NICE LIMIT_S -- COMMAND... - runs one test for CTest. NICE and LIMIT_S may be empty.
# It writes three files to the directory, which tests/run sums up:
#   NAME.log      the output
#   NAME.result   name, cases passed, cases failed, category, CPU seconds
#   NAME.skips    "name: case or reason" for each part that did not run
# A script ends with "N passed, N failed", and prints "SKIPPED: reason" for each part that it cannot run. cmocka's cases are counted.
# Any other command is one case. Exit status 77 skips the whole test. If a program crashes, the test fails (crash/report.c).
# So it does if a key server returns a health response that violates docs/openapi.json (health/validate.sh).
set -u
directory=$1 category=$2 name=$3 niceness=${4:-0}
# The default only ends a test that hangs. One with a low priority can last as long as the whole run.
limit_s=${5:-5400}
[ "${QUORATE_LOW_PRIORITY:-0}" != 1 ] || limit_s=5400 # A background test runs this one.
[ "${QUORATE_LONG:-0}" != 1 ] || limit_s=14400 # LIMIT_S is meant for the short form of a test.
shift 6
out=${name#tests/}
out=$directory/${out//\//-}
mkdir -p "$directory" && exec 7< "$directory" && flock --shared 7 || exit # After an interrupt, tests/run waits for this lock.
echo "$name 0 1 $category 0" > "$out.result"

# Concurrent tests that build images can stall the disk for longer than the API's timeout, so labs keep their files in memory
# if there is room. Long runs use the disk, and so do the packaging tests.
if [[ $category =~ ^(e2e/|interop|unit|tsan) && $category != e2e/packaging && ${QUORATE_LONG:-0} != 1 ]] &&
    findmnt -nbo AVAIL,OPTIONS /dev/shm | awk '{ usable = $1 >= 2 ^ 32 && $2 !~ /noexec/ } END { exit !usable }'; then
    export QUORATE_LAB_PARENT=/dev/shm
fi

# CTest's own timeout would kill a script before it has removed its namespaces.
: > "$out.log"
install -m 666 /dev/null "$out.health"
QUORATE_CRASH_LOG=$out.log QUORATE_HEALTH_LOG=$out.health nice -n "$niceness" timeout -k 30 "$limit_s" "$@" >> "$out.log" 2>&1 < /dev/null 7<&- &
trap 'kill $!; wait; exit 1' HUP INT TERM
wait $!
code=$?
[ $code != 124 ] || echo "NOT OK - timed out after $limit_s s" >> "$out.log"
[[ $code -le 128 || $code -gt 159 ]] || echo "NOT OK - killed by SIG$(kill -l $code)" >> "$out.log"
"$(dirname "$0")/health/validate.sh" "$out.health" >> "$out.log" 2>&1 || code=1
rm "$out.health"

export LC_ALL=C
times > "$out.result"
{ read -r _ && read -r cpu; } < "$out.result" # For example, "1m2.500s 0m0.250s".
: > "$out.skips"
if awk -v name="$name" -v code=$code -v skips="$out.skips" -v category="$category" -v cpu="$cpu" '
    /^\[  PASSED  \] [0-9]+ test/ { passed += $4; counted = 1 }
    /^[0-9]+ passed, [0-9]+ failed/ { passed = $1; failed = $3; counted = 1 }
    /^\[  SKIPPED \] [^ ]+$/ && !seen[$0]++ { print name ": " $4 > skips }
    /^NOT OK - crash of / { crashed = 1 }
    /^SKIPPED: / { print name ": " substr($0, 10) > skips }
    END {
        if (code == 77) print name ": all cases" > skips
        else if ((code != 0 || crashed) && !failed) failed = 1
        split(cpu, part, /[ms] ?/)
        print name, counted ? passed : code == 0 && !failed, failed + 0, category, 60 * (part[1] + part[3]) + part[2] + part[4]
        exit failed != 0
    }' "$out.log" > "$out.result"; then
    cat "$out.log"
    exit $code
fi
grep -aE 'NOT OK|Sanitizer|runtime error:' "$out.log"
grep -avE '^\[ +(RUN|OK) +\]' "$out.log" | tail -n 40
echo "The whole output is in $out.log"
exit 1
