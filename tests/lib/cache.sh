# shellcheck shell=bash
# cache.sh - names the directory, shared by all clones, that holds builds of releases and clang-tidy's verdicts. Sourced.
# Every entry is keyed by its inputs, so the directory can be deleted at any time between runs. Test results are never stored there.
export QUORATE_CACHE=${QUORATE_CACHE:-${XDG_CACHE_HOME:-~/.cache}/quorate}
