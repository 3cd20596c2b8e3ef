#!/usr/bin/env bash
# The key server has one event loop, and no product code makes decisions by counting log messages.
set -euo pipefail
cd "$(dirname "$0")/../.."

# users NAME DIR...: prints FILE:FUNCTION for each line that names NAME inside a function.
users() {
    find "${@:2}" -name '*.[ch]' -exec awk -v pattern="[^a-z_]$1[^a-z_]" '
        match($0, /^[a-z].*\(/) { name = $0; sub(/\(.*/, "", name); sub(/.*[ *]/, "", name); next }
        $0 ~ pattern { print FILENAME ":" name }' {} + | sort | xargs
}

expect() { # MESSAGE EXPECTED FOUND
    [ "$2" = "$3" ] || { echo "life cycle: $1; found: $3"; exit 1; }
}

expect "only server_run and server_free may run the event loop" \
    "server/daemon/server.c:server_free server/daemon/server.c:server_run" "$(users uv_run server api cluster storage)"
expect "event_count is for tests; return an error instead" \
    "" "$(users event_count base proto storage cluster api server gm-agent tools)"
echo "life cycle: one event loop, and no decisions by log counts"
