#!/usr/bin/env bash
# The rolling upgrade from release 0.5.0, whose cluster level is 5.
exec "$(dirname "$0")/upgrade.sh" 80276ad2
