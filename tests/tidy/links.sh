#!/usr/bin/env bash
# links.sh [ROOT] - checks that documentation links and anchors resolve; see links.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec python3 "$here/links.py" "${1:-$here/../..}"
