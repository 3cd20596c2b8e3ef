#!/usr/bin/env bash
# The data path benchmark runs to its end. The figures of this build mean nothing.
here=$(dirname "$(readlink -f "$0")")
QUORATE_BIN=${QUORATE_BIN:-$here/../../../build/dev/bin} DURATION=1 TESTS='tcp small' exec "$here/../../bench/path.sh" 1 cbc gcm-openssl
