#!/usr/bin/env bash
# validate.sh LOG - validates the responses that record.c has logged against docs/openapi.json, and also rejects undeclared fields.
# It skips a response that differs from an earlier one only in its numbers, and a line that was cut short when its server was killed.
set -o pipefail
[ -s "$1" ] || exit 0
here=$(dirname "$0")
awk '{ key = $0; gsub(/[0-9]+/, 0, key) } !seen[key]++' "$1" | jq -nrR --slurpfile api "$here/../../../docs/openapi.json" '
    def json_type: if type == "number" and . == floor then "integer" else type end;
    def faults($schema; $at): . as $value |
        if $schema."$ref" then faults($api[0].components.schemas[$schema."$ref" | split("/")[-1]]; $at)
        elif $schema.anyOf // $schema.oneOf then [($schema.anyOf // $schema.oneOf)[] as $one | [faults($one; $at)]] | min_by(length)[]
        elif $schema == {} then empty
        elif json_type | IN([$schema.type] | flatten[]) | not then "\($at) must not be of type \(json_type)"
        elif $schema.enum and (IN($schema.enum[]) | not) then "\($at) has the undeclared value \(.)"
        elif type == "array" then .[] | faults($schema.items; $at + "[]")
        elif type != "object" then empty
        else "\($at).\((($schema.required // []) - keys)[]) is missing",
            (keys[] as $key | ($schema.properties[$key] // $schema.additionalProperties) as $field |
             if $field then $value[$key] | faults($field; "\($at).\($key)") else "\($at).\($key) is undeclared" end)
        end;
    [inputs | fromjson? | faults($api[0].paths["/v1/health"].get.responses["2XX"].content["application/json"].schema; "")] | unique |
    "NOT OK - GET /v1/health violates docs/openapi.json: " + .[]' | awk '{ print } END { exit NR > 0 }'
