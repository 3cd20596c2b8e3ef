#!/usr/bin/env bash
# Checks which failures tests/run repeats. It runs on a small project whose tests misbehave only on their first attempt.
set -u
cd "$(dirname "$0")/../.." || exit
. tests/lib/check.sh
export KSCTL=$PWD/build/check/bin/ksctl
project=$(mktemp -d)
trap 'rm -rf "$project"' EXIT
cp --parents tests/{run,register.cmake,lib/{run_test,check,health/validate}.sh} deploy/{toolchain,lib/{build,private_apt}.sh} CMakePresets.json "$project" && cd "$project" || exit
ln -s /bin/true deploy/install-deps
cat > CMakeLists.txt << 'END'
cmake_minimum_required(VERSION 4.4)
project(runner NONE)
enable_testing()
file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
include(tests/register.cmake)
file(GLOB cases RELATIVE ${PROJECT_SOURCE_DIR} *.case)
foreach(name IN LISTS cases)
    quorate_test(default ${name} COMMAND bash ${PROJECT_SOURCE_DIR}/${name})
endforeach()
END

# run_cases MODE FAULT...: each fault is the shell command of one test.
run_cases() {
    local fault number=0
    rm -f ./*.case*
    for fault in "${@:2}"; do
        number=$((number + 1))
        printf '%s\n' ". $project/tests/lib/check.sh" 'finish() { check_end; }' '[ ! -e "$0.tried" ] || exit 0' ': > "$0.tried"' \
            'ulimit -c 0' "$fault" 'exit 1' > $number.case
    done
    env -u QUORATE_STRICT tests/run "$1" > output 2>&1
}
ends() { [[ $(grep -c ^REPEATED output) = "$1" && $(tail -n 1 output) = "$2" ]] || { sed 's/^/# /' output; return 1; }; } # REPEATS LAST_LINE
passes_when_repeated() { run_cases default "$@" && ends $# "$# passed, 0 failed"; }
fails_at_once() { ! run_cases "$@" && ends 0 "0 passed, $(($# - 1)) failed"; } # MODE FAULT...
fails_twice() { ! run_cases default 'rm "$0.tried"' && ends 1 '0 passed, 1 failed'; }

check "three failures are repeated" passes_when_repeated true $'check "no cleartext" true\ncheck "it answers" false' 'kill -TERM $$'
check "the first log is kept" grep -q 'NOT OK - it answers' build/check/test-logs/2.case.log.first
check "the second result counts" fails_twice
check "four failures are not repeated" fails_at_once default true true true true
check "quick repeats nothing" fails_at_once quick true
# builds_with_first_cmake PYTHON_COMMAND...: CMake comes first on PATH, followed by the python3 that the command creates.
# The directory of its interpreter has a broken CMake.
builds_with_first_cmake() {
    rm -rf first && mkdir -p first/python && "$@" && ln -s "$(command -v cmake)" "$(command -v ctest)" first/ &&
        PATH=$project/first:$project/first/python:$PATH passes_when_repeated true
}
mkdir python && ln -s "$(python3 -c 'import sys; print(sys.executable)')" python/python3 && ln -s /bin/false python/cmake && ln -s /bin/false python/ctest
check "the directory of python3 does not hide the tools that precede it" builds_with_first_cmake cp -P python/* first/python
printf '%s\n' '#!/bin/sh' "exec $project/python/python3 \"\$@\"" > wrapper
check "nor does that of the interpreter behind a wrapper" builds_with_first_cmake install wrapper first/python/python3
cat > crash.py << 'END'
"""ksctl crashes while it waits for an answer. The test takes no notice."""
import os, signal, socket, subprocess
with socket.create_server('api.sock', family=socket.AF_UNIX) as server:
    server.settimeout(60)
    ksctl = subprocess.Popen([os.environ['KSCTL'], '-s', os.path.abspath('api.sock'), 'status'], stderr=subprocess.DEVNULL)
    with server.accept()[0]:
        ksctl.send_signal(signal.SIGSEGV)
        ksctl.wait()
END
check "a program's crash fails the test at once" fails_at_once default "python3 $project/crash.py; exit 0"
while IFS='|' read -r name fault; do
    check "$name is not repeated" fails_at_once default "$(printf %b "$fault")"
done << 'END'
a crash|kill -SEGV $$
a daemon's crash|sh -c 'kill -ABRT $$' & wait $!
a sanitizer report|echo '==1==ERROR: LeakSanitizer: detected memory leaks'
undefined behaviour|echo 'a.c:1:2: runtime error: signed integer overflow'
a leak that the check's text names|check "nothing leaves in cleartext" false
a leak in a unit test|echo '[  FAILED  ] without_a_key_nothing_leaves'
a leak that only its command names|require "the guard stops them" \\\n [ "$(echo 1 wan.pcap)" = 0 ]
END
check_end
