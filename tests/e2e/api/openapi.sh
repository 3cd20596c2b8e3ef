#!/usr/bin/env bash
# What docs/openapi.json says of the API is what running key servers do: a proxy that knows nothing else stands between them and every command
# of ksctl, every path, and wrong requests. It is strict: an answer may have no field that the description lacks.
set -u
E2E=qoa
QUORATE_DESCRIBED= # it has a proxy of its own
NETLAB_QUICK=1
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/npm.sh"
require "the proxy and the linter are there" npm_tools
echo 'extends: ["spectral:oas"]' > "$NETLAB_DIR/spectral.yaml"
check "the linter of such descriptions finds nothing" "$npm_bin/spectral" lint -r "$NETLAB_DIR/spectral.yaml" "$root/docs/openapi.json"
# One answer is described wrong, to see that this is noticed.
strict() {
    jq -f "$root/tests/lib/strict.jq" "$root/docs/openapi.json" |
        jq '.paths["/livez"].get.responses["2XX"].content["application/json"].schema = {type: "array"}' > "$NETLAB_DIR/strict.json"
}
netlab_up 2 3
netlab_psk > /dev/null
require "three key servers form one cluster" netlab_cluster 3
netlab_members_of_three
for n in 1 2; do require "gm$n is registered" netlab_wait 30 netlab_registered $n; done
strict
export HOME=$NETLAB_DIR
netlab_start prism ks1 "$npm_bin/prism" proxy --errors -h 127.0.0.1 -p 4010 "$NETLAB_DIR/strict.json" http://127.0.0.1:8480
proxy_answers() { netlab_in ks1 curl -fsS http://127.0.0.1:4010/readyz; }
require "the proxy answers" netlab_wait 60 proxy_answers
netlab_in ks1 python3 "$root/tests/e2e/api/openapi.py" "$root" http://127.0.0.1:4010 > "$NETLAB_DIR/walk.log" 2>&1
while read -r line; do
    case $line in
    "ok - "*) check "${line#ok - }" true ;;
    *) check "${line#NOT OK - }" false ;;
    esac
done < "$NETLAB_DIR/walk.log"
rejects_health() { # EDIT FAULT: the validator that follows every script finds the fault in the edited responses.
    jq -c "$1" "$QUORATE_HEALTH_LOG" > "$NETLAB_DIR/planted.jsonl"
    ! "$root/tests/lib/health/validate.sh" "$NETLAB_DIR/planted.jsonl" > "$NETLAB_DIR/planted.out" && grep -q "$2" "$NETLAB_DIR/planted.out"
}
check "an undeclared note in a recorded response is found" rejects_health '.warnings = [{group: "", code: "new", text: ""}]' 'undeclared value new'
check "so is an undeclared field" rejects_health '.servers.new = 1' 'servers.new is undeclared'
check "and a missing one" rejects_health 'del(.state)' 'state is missing'
e2e_end
