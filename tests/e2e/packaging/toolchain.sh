#!/usr/bin/env bash
# deploy/toolchain leaves a sufficient PATH alone, and otherwise provides tools whose programs need nothing from it. Too old a tool gets a
# clear message. The tools are downloaded once, into this checkout; the checks use a copy, without a network.
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
. "$root/tests/lib/check.sh"
. "$root/tests/lib/debian_base.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
finish() { check_end; }
cd "$dir" && chmod 755 . && mkdir 'a clone' old && cp -r "$root/deploy" 'a clone' && chmod -R a+rX . && chown -R nobody: 'a clone' || exit
clone="$dir/a clone" old_path=$dir/old:/usr/sbin:/usr/bin as=()

toolchain() { unshare --net "${as[@]}" env "PATH=$1" "$clone/deploy/toolchain" "${@:2}" 2> said; } # PATH ARGUMENT...
only_old() { rm -f old/* && ln -s "$(command -v gcc)" "$(command -v cmake)" old && rm "old/$1" && install /dev/stdin "old/$1" <<< "echo $2"; } # TOOL VERSION
refuses() { ! toolchain "$old_path" "${@:2}" > printed && grep -q -- "$1" said && [ "$(< printed)" = "$old_path" ]; } # MESSAGE ARGUMENT...
provides() { same_value "$(toolchain "$old_path")" "$clone/build/toolchain/bin:$old_path"; }
with_it() { "${as[@]}" env "PATH=$clone/build/toolchain/bin:$old_path" "$@"; }

check "a sufficient PATH is printed unchanged" same_value "$(toolchain "$PATH")" "$PATH"
check "and nothing is unpacked" test ! -e "$clone/build"

only_old gcc 15.2.0
check "an unknown architecture is refused, and PATH survives" refuses usage: riscv64
echo 'Acquire::Retries "0";' > apt.conf
APT_CONFIG=$dir/apt.conf check "a failed download names the tools and the remedy" refuses 'cannot download GCC 16 and CMake 4.4.*another machine'
check "it leaves nothing behind" test -z "$(ls -A "$clone/build")"
check "the owner of the clone can still build" test "$(stat -c %U "$clone/build")" = nobody

require "the toolchain downloads" debian_toolchain "$clone"
is_interrupted() { ! (ulimit -c 0 -f 0 && toolchain "$old_path") > /dev/null; }
check "a full disk interrupts the set-up of a copy" is_interrupted
check "with an old compiler, the next run completes it" provides
only_old cmake 'cmake version 4.3.9'
check "and with an old CMake" provides
as=(setpriv --reuid nobody --regid nogroup --clear-groups)
mv "$clone" "Zoë's" && clone=$dir/Zoë\'s
: > said && chmod 666 said && install -d -o nobody work
check "after the clone has moved, its owner needs neither root nor a download" provides

# The tests copy the toolchain into other systems. That stands for a download there only while no local tool edits its programs.
check "its programs still name the standard loader" output_lacks "interpreter: (?!/lib)" \
    find "$clone/build/toolchain" -name '*.elf' -exec readelf --program-headers {} +

cat > work/program.c << 'END'
#include <stdlib.h>
int main(int count, char **)
{
    static_assert(__STDC_VERSION__ >= 202311L && __GNUC__ >= 16);
    char *volatile block = malloc(1);
    free(block);
    return count > 1 ? *block : 0;
}
END
printf '%s\n' 'cmake_minimum_required(VERSION 4.4)' 'project(program C)' 'add_executable(program program.c)' > work/CMakeLists.txt
require "it builds a C23 program" with_it sh -c 'cmake -S work -B work/build -G Ninja && cmake --build work/build'
finds_fault() { with_it gcc -fsanitize=address,undefined work/program.c -o work/sanitized && work/sanitized fault 2>&1 | grep heap-use-after-free; }
check "its sanitizers work" finds_fault
truncate -s 1M "$clone"/build/toolchain/usr/libexec/gcc/*/*/cc1.elf
check "a damaged compiler is reported" refuses 'damaged; delete it'
rm -r "$clone"
check "the program runs without the toolchain" work/build/program
check "and does not name it" output_lacks 'toolchain|RPATH|RUNPATH' readelf --dynamic --program-headers work/build/program

# A compiler that identifies itself as GCC 15.
install /dev/stdin old/gcc-15 <<< $'#!/bin/sh\n'"exec $(command -v gcc) -w -U__GNUC__ -D__GNUC__=15 \"\$@\""
CC=$dir/old/gcc-15 cmake -S "$root" -B configured > configure.log 2>&1
check "CMake refuses an old compiler with one message" same_value "$(grep -c 'CMake Error' configure.log)" 1
check "which names the required version" grep -q 'requires GCC 16' configure.log
mv old/gcc-15 old/cc && rm old/cmake
check "an old cc does not hide a current gcc" \
    env -u CC "PATH=$dir/old:$PATH" cmake --log-level=ERROR --fresh -S "$root" -B configured -DQUORATE_AGENT_ONLY=ON
finish
