#!/usr/bin/env bash
# The rolling upgrade from release 0.4.0, whose cluster level is 4.
exec "$(dirname "$0")/upgrade.sh" 99b79a41
