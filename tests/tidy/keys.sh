#!/usr/bin/env bash
# keys.sh [ROOT] - checks the structure of cluster/keys; see keys.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec python3 "$here/keys.py" "${1:-$here/../..}"
