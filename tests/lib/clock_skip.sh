# shellcheck shell=bash
# clock_skip.sh - moves the clocks of the real programs forward together, so that a test covers days with the shipped timers. Sourced after e2e.sh.
#
# The programs do nothing during a skip, as if all machines were suspended. To let something happen on time, such as a rekey, skip to that
# moment and wait for its effect. The kernel's timers, including the lifetimes of xfrm SAs, do not move; a machine of tests/vm skips its idle time.

# clock_skip_begin: every program that starts from NETLAB_BIN afterwards uses the shared clock.
clock_skip_begin() {
    local program
    clock_dir=$NETLAB_DIR/clock
    mkdir "$clock_dir" && : > "$clock_dir/skipped" && gcc -shared -fPIC -O1 "$root/tests/lib/clock/skip.c" -o "$clock_dir/skip.so" || return
    for program in "$NETLAB_BIN"/*; do clock_skip_add "$program" "${program##*/}" || return; done
    NETLAB_BIN=$clock_dir
}
# clock_skip_add PROGRAM NAME: installs a wrapper that runs the program on the shared clock.
clock_skip_add() {
    printf '#!/bin/bash\nCLOCK_SKIP=%q LD_PRELOAD=%q ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 exec %q "$@"\n' \
        "$clock_dir/skipped" "$clock_dir/skip.so" "$1" | install /dev/stdin "$clock_dir/$2"
}

clock_skip() { (($1 <= 0)) || truncate -s "+$1" "$clock_dir/skipped"; } # SECONDS
# clock_now: prints the seconds since the script began, on the programs' clock.
clock_now() { echo $((SECONDS + $(stat -c %s "$clock_dir/skipped"))); }
