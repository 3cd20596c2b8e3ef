#!/usr/bin/env bash
# Every place that states the version agrees with base/version.h.
set -euo pipefail
cd "$(dirname "$0")/../.."
version=$(sed -n 's/^#define QUORATE_VERSION "\(.*\)"$/\1/p' base/version.h)

expect() { # FILE SED_PATTERN, whose group is the version
    local found
    found=$(sed -En "s/$2/\1/p" "$1" | sed 's/, /./g' | head -n 1)
    [[ -n $found && $found = "$version" ]] || { echo "$1 has version '$found', but QUORATE_VERSION is '$version'"; exit 1; }
}
expect base/version.h '^#define QUORATE_VERSION_OCTETS (.*)'
expect deploy/debian/changelog '^quorate \((.*)\) .*'
expect deploy/helm/quorate/Chart.yaml '^version: (.*)'
