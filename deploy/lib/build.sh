# shellcheck shell=bash
# build.sh - builds a CMake preset and shows the progress. deploy/lab and tests/run source it in the root of the tree.

# Condenses Ninja's output to one line: it is rewritten on a terminal, and grows in steps of 10% elsewhere.
build_progress() {
    local line percent shown=0
    while IFS= read -r line; do
        [[ $line =~ ^\[([0-9]+)/([0-9]+)\]\ (Building|Linking) ]] || continue
        percent=$((100 * BASH_REMATCH[1] / BASH_REMATCH[2]))
        if [ -t 1 ]; then
            printf '\r  %d%% (%d of %d)' $percent "${BASH_REMATCH[@]:1:2}"
        elif ((percent / 10 > shown)); then
            shown=$((percent / 10))
            printf ' %d0%%' $shown
        fi
    done
}

# build_preset PRESET [TARGET...]: keeps the whole output in build/PRESET/build.log, and prints the errors.
# It leaves the toolchain on PATH for the caller.
build_preset() {
    local preset=$1 log=build/$1/build.log as=() fresh=()
    # Under sudo, build as the owner of the checkout, who could otherwise not build again.
    if [[ $EUID = 0 && $(stat -c %u . build "build/$preset" "$log" 2> /dev/null | sort -u) = "${SUDO_UID:-}" ]]; then
        as=(setpriv --reuid "$SUDO_UID" --regid "$(stat -c %g .)" --init-groups env -u TMPDIR
            "HOME=$(getent passwd "$SUDO_UID" | cut -d : -f 6)")
    fi
    "${as[@]}" mkdir -p "build/$preset" && "${as[@]}" touch "$log" ||
        { echo "Cannot write to $PWD/build. If another user created it, delete it or change its owner." >&2; return 1; }
    PATH=$(deploy/toolchain) || return
    (
        set -o pipefail
        flock -n 9 || { echo "Waiting for another build in build/$preset."; flock 9; }
        # CMake rejects the cache of a checkout that was moved, and forgets the preset's settings when the compiler changes.
        [ "$(sed -n 's/^CMAKE_HOME_DIRECTORY:INTERNAL=//p' "build/$preset/CMakeCache.txt" 2> /dev/null)" -ef . ] || fresh=(--fresh)
        grep -qsF "CMAKE_C_COMPILER \"$(command -v gcc)\"" "build/$preset"/CMakeFiles/*/CMakeCCompiler.cmake || fresh=(--fresh)
        "${as[@]}" cmake "${fresh[@]}" --preset "$preset" > "$log" 2>&1 || { grep -v '^-- ' "$log" | tail -n 30 >&2; exit 1; }
        NINJA_STATUS='[%f/%t] ' "${as[@]}" cmake --build --preset "$preset" -- -k 20 "${@:2}" 2>&1 | tee -a "$log" | build_progress ||
            { echo; grep -E 'error:|undefined reference|^FAILED' "$log" | head -n 40 >&2; exit 1; }
        echo ' done'
    ) 9< "build/$preset"
}
