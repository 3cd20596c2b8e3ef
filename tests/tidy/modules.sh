#!/usr/bin/env bash
# Checks the order of the modules and the call cycles; see modules.py. QUORATE_BUILD names a complete build (default build/dev).
set -euo pipefail
cd "$(dirname "$0")/../.."
python3 -B tests/tidy/modules_test.py
python3 tests/tidy/modules.py . "${QUORATE_BUILD:-build/dev}"
