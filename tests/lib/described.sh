# shellcheck shell=bash
# described.sh - sourced by e2e.sh where QUORATE_DESCRIBED is set: whatever asks a key server's API at 127.0.0.1:8480 comes to a proxy that
# holds request and answer against docs/openapi.json and lets them through. What did not fit is told at the end, and fails the script. A wrong
# request that is refused is as it should be.
#   QUORATE_DESCRIBED=1 tests/e2e/api/policy.sh
#   QUORATE_DESCRIBED=/some/folder tests/e2e/api/policy.sh     # adds to NAME.proxy there what the proxies wrote
. "$root/tests/lib/npm.sh"
require "the proxy is there" npm_tools

eval "$(declare -f netlab_namespace | sed '1s/netlab_namespace/described_namespace/')"
eval "$(declare -f netlab_start | sed '1s/netlab_start/described_start/')"
eval "$(declare -f netlab_up | sed '1s/netlab_up/described_up/')"
netlab_namespace() {
    described_namespace "$1"
    case $1 in ks*) ;; *) return 0 ;; esac
    [ -s "$NETLAB_DIR/strict.json" ] || jq -f "$root/tests/lib/strict.jq" "$root/docs/openapi.json" > "$NETLAB_DIR/strict.json"
    described_before "${1#ks}"
    netlab_start "described-$1" "$1" setpriv --regid 4010 --clear-groups \
        "$npm_bin/prism" proxy -h 127.0.0.1 -p 4010 "$NETLAB_DIR/strict.json" http://127.0.0.1:8480
}
# described_before N, described_past N: who asks key server N comes to the proxy, or not. The proxy is root, as the server takes changes from nobody
# else there, and known by its group. Other users go past it.
described_before() {
    described_past "$1"
    netlab_in "ks$1" nft "table ip described { chain out { type nat hook output priority -100; tcp dport 8480 meta skuid 0 meta skgid != 4010 redirect to :4010; }; }"
}
described_past() { netlab_in "ks$1" nft "table ip described; delete table ip described"; }
netlab_start() { # a key server of an older release is not as this description says
    case $1:$2:$3 in
    ksd*:ks[0-9]:"${QUORATE_OLD:-}/ksd") described_past "${2#ks}" ;;
    ksd*:ks[0-9]:*) described_before "${2#ks}" ;;
    esac
    described_start "$@"
}
netlab_up() { # they take seconds to start, and do so side by side
    local n
    described_up "$@"
    for ((n = 1; n <= $2; n++)); do netlab_wait 60 netlab_in "ks$n" curl -s http://127.0.0.1:4010/livez; done
}

# described_found: a line for each kind of violation with its number, then how many requests there were; false if one did not fit.
described_found() {
    case $QUORATE_DESCRIBED in /*) mkdir -p "$QUORATE_DESCRIBED" && cat "$NETLAB_DIR"/described-*.log >> "$QUORATE_DESCRIBED/$(basename "$0" .sh).proxy" ;; esac
    cat "$NETLAB_DIR"/described-*.log | awk -f "$root/tests/lib/described.awk"
}
