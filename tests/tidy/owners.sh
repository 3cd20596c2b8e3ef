#!/usr/bin/env bash
# owners.sh [ROOT] - checks that each part of struct cluster is written only by its owners; see owners.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec python3 "$here/owners.py" "${1:-$here/../..}"
