#!/usr/bin/env bash
# Time-based anti-replay with the default transform.
exec "$(dirname "$0")/time_replay.sh" aes256-sha256
