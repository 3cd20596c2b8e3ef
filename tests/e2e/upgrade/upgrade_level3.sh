#!/usr/bin/env bash
# The rolling upgrade from release f5960a88, whose cluster level is 3.
exec "$(dirname "$0")/upgrade.sh" f5960a88
