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
expect CHANGELOG.md '^## ([0-9][0-9.]*)$'

# The manual's commands name the image and the package files by version.
if grep -rnoP '(quorate[-/]ksd[_:]|quorate-gm-agent_|Quorate |ksd )\K\d+\.\d+\.\d+' README.md docs --include='*.md' | grep -v ":$version\$"; then
    echo "the examples above do not have version $version"
    exit 1
fi
