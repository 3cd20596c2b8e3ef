#!/usr/bin/env bash
# The rolling upgrade from the release with format level 2.
exec "$(dirname "$0")/upgrade.sh" c34edbad
