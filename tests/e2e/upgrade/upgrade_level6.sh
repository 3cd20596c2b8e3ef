#!/usr/bin/env bash
# The rolling upgrade from release 0.6.0, whose cluster level is 6.
exec "$(dirname "$0")/upgrade.sh" e5e6998d
