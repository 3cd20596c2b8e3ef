#!/usr/bin/env bash
# The revocation matrix with one eviction at a time, so that no row benefits from the key replacement of another.
exec "$(dirname "$0")/../e2e/keys/revocation.sh" --serial
