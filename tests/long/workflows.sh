#!/usr/bin/env bash
# Checks .github/workflows with actionlint, and runs the command of the tag workflow on a minimal Debian 13.
# tests/long/first_run.sh runs the command of the other workflow. Neither test involves a hosted service.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/lib/check.sh"
. "$root/tests/lib/debian_root.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
cd "$root" || exit
tree=$roots/workflows out=$roots/workflows/src/build/packages
version=$(sed -n 's/^#define QUORATE_VERSION "\(.*\)"$/\1/p' base/version.h)
finish() { check_end; }
build_tag() { in_root "$tree" env "GITHUB_REF_NAME=$1" sh -ec "$(sed -n 's/^ *- run: //p' .github/workflows/packages.yml)"; }

PATH+=:$root/build/actionlint/bin
if ! command -v actionlint > /dev/null; then
    command -v micromamba > /dev/null || skip "actionlint is not installed, and neither is micromamba"
    require "actionlint installs" micromamba create -qy -p "$root/build/actionlint" -c conda-forge actionlint
fi
check "actionlint accepts the workflows" actionlint .github/workflows/*.yml

require "Debian 13 with a clone" logged "$tree.log" debian_root trixie "$tree"
rm -rf "$out"
check "the tag of another version is refused" grep -F "expected v$version" <(build_tag v0.0.0 2>&1)
require "the tag of this version builds" logged "$tree.log" build_tag "v$version"
check "every package is there" ls "$out"/{quorate-{server,gm-agent,cli,doc},portable/quorate-gm-agent}_"$version"*.deb
check "the checksums match" env -C "$out" sha256sum --quiet --strict --check SHA256SUMS
check "they cover every file" diff <(cut -c 67- "$out/SHA256SUMS" | sort) <(find "$out" -type f ! -name SHA256SUMS -printf '%P\n' | sort)
check "the packages need no repository of ours" logged "$tree.log" in_root "$tree" sh -c 'apt-get install --simulate ./build/packages/*.deb'
finish
